# The starter templates. The context has these files, a directory of packages for each step, and
# root.tar, in which the core packages are unpacked.
FROM scratch AS base
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LANG=C.UTF-8
ADD root.tar /
COPY core/ files/bootstrap.sh /packages/
RUN ["/bin/sh", "/packages/bootstrap.sh"]
COPY base/ files/install.sh /packages/
RUN sh /packages/install.sh
# The sandbox is the isolation, so pip needs no virtual environment.
RUN useradd --create-home --shell /bin/bash user && \
    echo 'user ALL=(ALL:ALL) NOPASSWD: ALL' >/etc/sudoers.d/user && chmod 440 /etc/sudoers.d/user && \
    printf 'Defaults !fqdn\n' >/etc/sudoers.d/hostname && chmod 440 /etc/sudoers.d/hostname && \
    printf '[global]\nbreak-system-packages = true\n' >/etc/pip.conf && \
    ln -s /usr/bin/python3 /usr/local/bin/python

FROM base AS code-interpreter-v1
COPY code-interpreter-v1/ files/install.sh /packages/
RUN sh /packages/install.sh
USER user
WORKDIR /home/user
# Saves each sandbox from building the font cache, and from creating pip's directory after its kernel has started.
RUN python3 -c 'import matplotlib.pyplot' && mkdir -p "$(python3 -m site --user-site)"
COPY files/interpreter/ /opt/interpreter/
HEALTHCHECK --start-period=5m CMD ["curl", "--fail", "--silent", "--noproxy", "*", "http://127.0.0.1:49999/health"]
CMD ["python3", "/opt/interpreter/server.py"]
