# The image of DistributedMQ. docs/operate/containers.md describes it.
#
#   docker build --tag dmq .                               # compiles the program
#   docker build --tag dmq --build-arg BINARY=prebuilt .   # takes the static program ./dmq
ARG BINARY=compiled

FROM rust:1.100.1-bookworm AS compiled
# Use the compiler of this image. Otherwise rustup would also download the components in rust-toolchain.toml.
ENV RUSTUP_TOOLCHAIN=1.100.1
RUN apt-get update && apt-get install --yes --no-install-recommends musl-tools
WORKDIR /src
COPY . .
# For `dmq version`: --build-arg DMQ_COMMIT=$(git rev-parse --short HEAD)
ARG DMQ_COMMIT
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/src/target \
    program=$(deploy/package/compile.sh release) && cp "$program" /dmq

FROM scratch AS prebuilt
COPY dmq /dmq

FROM ${BINARY} AS binary

# This stage runs on the builder's platform, so a prebuilt program for another one needs no emulator.
FROM --platform=$BUILDPLATFORM busybox:1.37.0-musl AS files
ARG TARGETARCH
ARG BUILDARCH
COPY deploy/image /image
COPY --from=binary /dmq /image/dmq
RUN sh /image/assemble.sh /files

FROM busybox:1.37.0-musl
LABEL org.opencontainers.image.title="DistributedMQ" \
      org.opencontainers.image.description="Kafka-compatible message broker"
COPY --from=files /files /
# The user of apache/kafka.
USER 1000:1000
WORKDIR /var/lib/dmq
VOLUME /var/lib/dmq
EXPOSE 9092
ENTRYPOINT ["/usr/bin/entrypoint"]
CMD ["/etc/kafka/docker/run"]
