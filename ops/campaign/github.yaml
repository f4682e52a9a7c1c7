# A campaign on 16 machines of GitHub Actions. Copy it to .github/workflows/.
name: campaign
on:
  workflow_dispatch:
  schedule:
    - cron: "17 2 * * *"
permissions:
  contents: read

jobs:
  # Once, so that all partitions run the same program.
  build:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - run: cargo build --release --locked -p dacapo
      - uses: actions/upload-artifact@v4
        with: { name: dacapo, path: target/release/dacapo }

  partition:
    needs: build
    runs-on: ubuntu-latest
    strategy:
      fail-fast: false
      matrix:
        partition: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16]
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with: { name: dacapo, path: target }
      # The limit is the step's, so that the report of a seed that hangs is still uploaded.
      - timeout-minutes: 60
        run: |
          chmod +x target/dacapo
          target/dacapo sim bank --strict --seeds 16000 --seed "$GITHUB_SHA" --no-shrink --report reports \
            --partition ${{ matrix.partition }}/${{ strategy.job-total }}
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: partition-${{ matrix.partition }}-attempt-${{ github.run_attempt }}
          path: reports

  merge:
    needs: [build, partition]
    if: ${{ !cancelled() && needs.build.result == 'success' }}
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with: { name: dacapo, path: target }
      - uses: actions/download-artifact@v4
        with: { pattern: partition-*, path: reports }
      - run: |
          chmod +x target/dacapo
          target/dacapo bugs merge reports --report merged --bugs merged/bugs
      - if: always()
        uses: actions/upload-artifact@v4
        with: { name: merged, path: merged, overwrite: true }
