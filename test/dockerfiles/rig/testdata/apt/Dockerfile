ARG REGISTRY
FROM $REGISTRY/debian
ARG MIRROR
ARG DEBIAN_FRONTEND=noninteractive
RUN echo "deb [trusted=yes] $MIRROR/apt ./" >/etc/apt/sources.list \
 && apt-get update \
 && apt-get install -y --no-install-recommends greeter \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/*.bin /var/log/* /usr/share/doc
ENV APP_HOME=/srv/app
ENV PATH=$APP_HOME/bin:$PATH
WORKDIR $APP_HOME
RUN chown user:user .
USER user
RUN ["sh", "-c", "greet >greeting"]
COPY --chown=user:user conf/ conf/
COPY --chmod=755 start.sh bin/start
EXPOSE 8080
ENTRYPOINT ["start"]
CMD ["--quiet"]
