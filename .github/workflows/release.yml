name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  DENO_VERSION: 2.9.11

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  executable:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: ubuntu-24.04, target: x86_64-unknown-linux-gnu }
          - { runner: ubuntu-24.04-arm, target: aarch64-unknown-linux-gnu }
          - { runner: macos-15-intel, target: x86_64-apple-darwin }
          - { runner: macos-15, target: aarch64-apple-darwin }
    runs-on: ${{ matrix.runner }}
    env:
      TARGET: ${{ matrix.target }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: denoland/setup-deno@v2
        with:
          deno-version: ${{ env.DENO_VERSION }}
      - name: Build and smoke-test
        run: |
          mkdir -p build
          program="build/drafty-${GITHUB_REF_NAME#v}-$TARGET"
          deno task build "$program" "$TARGET"
          test "$("$program" --version)" = "drafty ${GITHUB_REF_NAME#v}"
          deno run -A tools/smoke.ts "$program"
          "$program" demo
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.target }}
          path: build/drafty-*
          if-no-files-found: error

  image:
    needs: [ci, executable]
    runs-on: ubuntu-24.04
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: docker/setup-qemu-action@v4
      - uses: docker/setup-buildx-action@v4
      - name: Build and smoke-test
        run: |
          docker buildx build --load -f deploy/Dockerfile -t drafty .
          docker run --rm --read-only --tmpfs /tmp drafty demo
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Push
        run: |
          docker buildx build --push --platform linux/amd64,linux/arm64 -f deploy/Dockerfile \
            -t "ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}" .

  release:
    needs: image
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: denoland/setup-deno@v2
        with:
          deno-version: ${{ env.DENO_VERSION }}
      - run: deno task package
      - uses: actions/download-artifact@v8
        with:
          path: build
          merge-multiple: true
      - name: Create a draft release with checksums
        working-directory: build
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          cp ../src/api/web/licenses.txt "drafty-${GITHUB_REF_NAME#v}-licenses.txt"
          sha256sum drafty-* > SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file ../CHANGELOG.md drafty-* SHA256SUMS
