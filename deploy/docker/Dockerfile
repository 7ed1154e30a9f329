# docker build -f deploy/docker/Dockerfile -t skep .
FROM rust:1.95-bookworm AS build
RUN apt-get update && apt-get install -y --no-install-recommends python3-pip unzip
WORKDIR /src
COPY . .
RUN cargo build --locked --profile dist -p skep
RUN deploy/package/program.sh target/dist/skep /opt/skep

FROM debian:bookworm-slim
# curl is for the health check and for compose/form.sh, ca-certificates for backups to S3, libstdc++6 for ONNX Runtime,
# and Tesseract for scans.
RUN apt-get update \
    && apt-get install -y --no-install-recommends ca-certificates curl libstdc++6 tesseract-ocr \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --uid 10001 --no-create-home --shell /usr/sbin/nologin skep \
    && install -d -o skep -g skep -m 0700 /data /admin /tokens /backups
COPY --from=build /opt/skep /opt/skep
RUN ln -s /opt/skep/skep /usr/local/bin/skep
USER skep
VOLUME /data
EXPOSE 7700 7800
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=2s --timeout=3s --start-period=30s \
    CMD curl -fsS -o /dev/null http://127.0.0.1:7700/livez
ENTRYPOINT ["skep"]
CMD ["--help"]
