# Holdfast built from this tree, then only what it needs to run. See containers.md. From the repository's root:
#   docker build -f deploy/Dockerfile -t holdfast .
ARG BASE=debian:trixie-slim
FROM $BASE AS build
COPY deploy/packages /src/deploy/
WORKDIR /src
RUN deploy/packages && apt-get install -y -qq --no-install-recommends busybox ca-certificates
COPY . /src
RUN cmake -S . -B /out -DCMAKE_BUILD_TYPE=Release && \
    cmake --build /out -j "$(nproc)" --target holdfastd holdfast holdfast-gateway && \
    deploy/image-root /image /out/holdfastd /out/holdfast /out/holdfast-gateway

FROM scratch
COPY --from=build /image /
ENV PATH=/usr/local/bin:/usr/bin
USER 999:999
VOLUME /var/lib/holdfast
EXPOSE 7400 7401 7402
# /healthz, not /readyz: a restart does not help a node that waits for the others.
HEALTHCHECK --interval=10s --timeout=5s --retries=6 \
    CMD wget -q -Y off -O /dev/null "http://${HOLDFASTD_HTTP_LISTEN:-127.0.0.1:7402}/healthz"
STOPSIGNAL SIGTERM
ENTRYPOINT ["holdfastd"]
