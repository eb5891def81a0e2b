version: v2
plugins:
  - local: [deno, run, --no-lock, --allow-read, --allow-env, "npm:@bufbuild/protoc-gen-es@2.17.0"]
    out: .
    opt: [target=ts]
