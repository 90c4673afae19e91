# The image of a node. It contains only the binary and its licences, has no shell, and does not run as root. Build it in the root of the repository:
#   docker build -f docker/Dockerfile -t holdfast .
# BASE is the image in which the binary is built, and RUNTIME the one in which it runs. The binary is static, so RUNTIME
# needs no libraries. docker/try tests the build with the images that docker/build-base creates.
ARG BASE=debian:bookworm
ARG RUNTIME=gcr.io/distroless/cc-debian12:nonroot

# The part of the lock file on which RocksDB depends. Changes to the rest do not build RocksDB again.
FROM ${BASE} AS pinned
COPY Cargo.lock /
RUN { echo 'version = 4'; echo; awk -v RS= -v ORS='\n\n' '/name = "(librocksdb-sys|lz4-sys|rocksdb)"/' /Cargo.lock; } > /rocksdb.lock

FROM ${BASE} AS build
WORKDIR /src
ENV PATH=/root/.cargo/bin:${PATH} CARGO_INCREMENTAL=0
# Compilers, toolchain and RocksDB change rarely, so they come first and stay in the layer cache.
COPY rust-toolchain.toml ./
COPY scripts/setup scripts/
RUN scripts/setup python3
COPY --from=pinned /rocksdb.lock Cargo.lock
COPY scripts/rocksdb scripts/
RUN scripts/rocksdb --optimized
COPY . .
# The commit, which the metric `holdfast_build_info` shows: --build-arg HOLDFAST_REVISION=$(git rev-parse --short HEAD)
ARG HOLDFAST_REVISION
RUN server=$(scripts/dist --server) && archive=$(scripts/pack/image "$server") \
 && mkdir /out && tar -xzf "$archive" -C /out && rm -rf target

FROM ${RUNTIME}
COPY --from=build /out/holdfast /holdfast
COPY --from=build /out/licenses /licenses
# The image has no shell to create the folder. A volume that is mounted there gets the owner of this folder.
COPY --from=build --chown=65532:65532 /out/data /data
COPY --from=build --chown=65532:65532 /out/data /backups
USER 65532:65532
VOLUME /data
# The image does not contain the option `--insecure`. The person who starts a container has to decide about it.
ENV HOLDFAST_NODE__DATA=/data \
    HOLDFAST_ENDPOINTS=127.0.0.1:7100
EXPOSE 7100 7101 7102
# After a power failure a node first applies a part of its log, which can take minutes. The first success ends the start period.
HEALTHCHECK --interval=5s --timeout=3s --start-period=30m CMD ["/holdfast", "doctor", "healthcheck"]
STOPSIGNAL SIGTERM
ENTRYPOINT ["/holdfast"]
CMD ["serve"]
