# docker build -f ops/Dockerfile --build-arg DACAPO_COMMIT=$(git rev-parse HEAD) -t dacapo .
# docker run --rm -v dacapo:/var/lib/dacapo dacapo token new ops --administer --db /var/lib/dacapo/dacapo.db
# docker run -v dacapo:/var/lib/dacapo -p 127.0.0.1:7171:7171 dacapo
# Whoever publishes the port beyond this machine gives it TLS: --tls-cert and --tls-key, or a proxy.
FROM rust:1-slim-bookworm AS build
RUN apt-get update && apt-get install -y --no-install-recommends gcc g++ make perl libc6-dev && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY . .
ARG DACAPO_COMMIT
RUN cargo build --release --locked -p dacapo --features kafka && tools/notices dacapo/kafka >THIRD-PARTY-NOTICES

FROM debian:bookworm-slim
# Certificates: to reach other buses and Kafka over TLS.
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates && rm -rf /var/lib/apt/lists/*
RUN useradd --system --home-dir /var/lib/dacapo --create-home dacapo
COPY --from=build /src/target/release/dacapo /usr/local/bin/dacapo
COPY --from=build /src/THIRD-PARTY-NOTICES /usr/share/doc/dacapo/
USER dacapo
WORKDIR /var/lib/dacapo
VOLUME /var/lib/dacapo
EXPOSE 7171
# A long log takes its time to recover; meanwhile nothing counts as a failure. With TLS, give a check of your own.
HEALTHCHECK --interval=10s --timeout=5s --start-period=10m CMD ["bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/7171 && printf 'GET /readyz?role=any HTTP/1.0\\r\\nHost: localhost\\r\\n\\r\\n' >&3 && grep -q '^HTTP/1.. 200' <&3"]
# The bus is process 1: SIGTERM reaches it, and it ends by itself.
STOPSIGNAL SIGTERM
ENTRYPOINT ["/usr/local/bin/dacapo"]
CMD ["serve", "--db", "/var/lib/dacapo/dacapo.db", "--no-create", "--listen", "0.0.0.0:7171", "--auth", "--insecure-plain-text"]
