# From the repository root: docker build -f deploy/Dockerfile -t drafty:0.6.0 .
# Not distroless: the launcher, `drafty lock` and `drafty elect` need /bin/sh.
ARG BASE=denoland/deno:debian-2.9.11

# The script is the same on every architecture, so it need not be built under emulation.
FROM --platform=${BUILDPLATFORM:-linux} $BASE AS build
WORKDIR /src
COPY . .
# Without a runtime to embed, the build writes its single-file script, which runs on the image's Deno.
RUN DENORT_BIN=/nonexistent deno task build /usr/local/bin/drafty

FROM $BASE
COPY --from=build /usr/local/bin/drafty /usr/local/bin/drafty
COPY --from=build /src/src/api/web/licenses.txt /usr/share/doc/drafty/licenses.txt
RUN install -d -o 65532 -g 65532 -m 700 /data
# A node that has to fill Deno's cache keeps 25 MB more. The first run fills it. The second lets SQLite write its
# statistics, without which the cache cannot be opened read-only.
RUN drafty help >/dev/null && drafty help >/dev/null && chmod -R a+rX "$DENO_DIR"
# The node writes only to /data, so the root file system can be read-only.
ENV DRAFTY_DATA=/data
ENV DENO_NO_UPDATE_CHECK=1
# Numeric, so that Kubernetes can verify runAsNonRoot.
USER 65532:65532
VOLUME /data
EXPOSE 8001 9001 9101
ENTRYPOINT ["drafty"]
CMD ["serve"]
