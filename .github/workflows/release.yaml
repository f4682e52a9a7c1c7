# A tag such as v0.9.0 makes the packages, and a draft of a release with them.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read

jobs:
  packages:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    # A binary needs the glibc with which it was linked, and this has 2.28.
    container: almalinux:8
    steps:
      - run: |
          dnf module enable --assumeyes nodejs:20
          dnf install --assumeyes binutils diffutils findutils gcc gcc-c++ git gzip make nodejs npm perl-core python3.11-pip tar which
          alternatives --set python3 /usr/bin/python3.11
          curl --proto =https --fail --silent --show-error https://sh.rustup.rs | sh -s -- -y --profile minimal --component llvm-tools
          echo "$HOME/.cargo/bin" >>"$GITHUB_PATH"
      - uses: actions/checkout@v4
        with: { persist-credentials: false }
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # Each by itself, since `tools/package` would only warn of clients that do not build, and of missing tools for PGO.
      - run: service/build-clients target/clients
      - run: binary=$(tools/pgo/build) && DACAPO_BINARY=$binary DACAPO_CLIENTS=target/clients tools/package packages
      - name: The tag is the version, and the binary simulates
        run: |
          python3 -m venv installed
          installed/bin/pip install packages/cli/*manylinux_2_28*.whl
          installed/bin/dacapo --version | grep "^dacapo ${GITHUB_REF_NAME#v} "
          installed/bin/dacapo doctor | grep "^ok  *programs"
      - name: The binary has the bridge, and needs no library for it
        run: |
          (installed/bin/dacapo bridge in none --bus-name none 2>&1 || true) | grep "cannot reach Kafka"
          ! ldd installed/bin/dacapo | grep -E 'libssl|libcrypto|libz|libsasl|librdkafka'
      - run: |
          tar --create --gzip --directory packages --file "packages/dacapo-container-$(uname --machine).tar.gz" container
          rm -r packages/container
          mv packages/cli/* packages/npm/* packages/
      - uses: actions/upload-artifact@v4
        with:
          name: packages-${{ matrix.runner }}
          path: packages

  draft:
    needs: packages
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          pattern: packages-*
      # Both have the packages of the clients.
      - run: |
          mkdir all
          for directory in packages-*; do cp "$directory"/* all/; done
          cd all
          sha256sum -- * >../SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --draft --notes "See CHANGELOG.md." -- * ../SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
