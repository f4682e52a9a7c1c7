# The bridge against Apache Kafka. Unlike the broker of `tools/nightly kafka`, it has transactions.
name: kafka
on:
  workflow_dispatch:
  schedule:
    - cron: "17 3 * * 1"
permissions:
  contents: read

jobs:
  apache-kafka:
    strategy:
      fail-fast: false
      matrix:
        version: ["3.9.1", "4.1.0"]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    services:
      kafka:
        image: apache/kafka:${{ matrix.version }}
        ports: ["9092:9092"]
    steps:
      - uses: actions/checkout@v4
        with: { persist-credentials: false }
      - run: sudo apt-get update && sudo apt-get install --yes kcat
      - run: python3 -m venv target/python && target/python/bin/pip install --requirement tools/kafka/requirements.txt
      - run: cargo build --locked --package dacapo --features kafka
      - run: target/python/bin/python tools/kafka/check target/debug/dacapo --brokers localhost:9092
