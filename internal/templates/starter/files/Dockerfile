# The starter templates. For each set of packages, the context has their unpacked files and their
# records for dpkg. As with dpkg, preinst scripts run before a set's files are added, except for
# the core set, without which nothing runs. Each ADD begins a stage, so that the files are written
# into the image of a new sandbox: extracting them in a running one is several times slower.
FROM scratch AS before-base
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LANG=C.UTF-8
ADD core/files/*.tar.zst /
COPY core/dpkg/ files/*.sh /packages/
RUN sh /packages/bootstrap.sh
COPY base/dpkg/ files/install.sh /packages/
RUN bash /packages/install.sh prepare

FROM before-base AS base
ADD base/files/*.tar.zst /
RUN bash /packages/install.sh configure
# The sandbox is the isolation, so pip needs no virtual environment.
RUN useradd --create-home --shell /bin/bash user && \
    echo 'user ALL=(ALL:ALL) NOPASSWD: ALL' >/etc/sudoers.d/user && chmod 440 /etc/sudoers.d/user && \
    printf 'Defaults !fqdn\n' >/etc/sudoers.d/hostname && chmod 440 /etc/sudoers.d/hostname && \
    printf '[global]\nbreak-system-packages = true\n' >/etc/pip.conf && \
    ln -s /usr/bin/python3 /usr/local/bin/python && \
    install -d -o user -g user /home/user/.local /home/user/.local/bin && \
    dpkg-divert --local --rename /usr/bin/npm
# Users other than root install commands with pip and npm in their homes, which root's PATH does not have.
COPY --chmod=755 files/npm.sh /usr/bin/npm
ENV PADDOCK_USER_PATH=.local/bin

FROM base AS before-code-interpreter
COPY code-interpreter-v1/dpkg/ files/install.sh /packages/
RUN bash /packages/install.sh prepare

FROM before-code-interpreter AS code-interpreter-v1
ADD code-interpreter-v1/files/*.tar.zst /
RUN bash /packages/install.sh configure
# Contexts can work in /root, as in E2B. The user has sudo anyway.
RUN chgrp user /root && chmod 770 /root
USER user
WORKDIR /home/user
# Saves each sandbox from building the font cache, and from creating pip's directory after its kernel has started.
RUN python3 -c 'import matplotlib.pyplot' && mkdir -p "$(python3 -m site --user-site)"
COPY files/interpreter/ /opt/interpreter/
USER root
RUN cd /opt/interpreter && if [ -d jjava ]; then javac --enable-preview --release 21 -proc:none -cp jjava/jjava.jar -d jjava/classes *.java; fi
USER user
# Sandboxes start from a checkpoint. The server passes a create's variables to the kernels later, except
# those that libc, Python, Jupyter, R or Java read at their start, and those that a shell cannot name.
ENV PADDOCK_CHECKPOINT="bash /opt/interpreter/supervise.sh" \
    PADDOCK_CHECKPOINT_ENV="HOME TZ* TMP* TEMP LANGUAGE LC_* LD_* GLIBC_* MALLOC_* OPENSSL_* XDG_* BASH_ENV VIRTUAL_ENV *PYTHON* JUPYTER_* MPL* R_* *JAVA_* *_NUM_THREADS [0-9]* *[^A-Za-z0-9_]*"
HEALTHCHECK --start-period=5m CMD ["bash", "/opt/interpreter/health.sh"]
CMD ["bash", "/opt/interpreter/supervise.sh"]

FROM base AS before-docker
COPY docker/dpkg/ files/install.sh /packages/
RUN bash /packages/install.sh prepare

FROM before-docker AS docker
ADD docker/files/*.tar.zst /
RUN bash /packages/install.sh configure
ARG DRIVER=runsc
# gVisor has only the legacy interface of iptables.
RUN usermod --append --groups docker user && if [ "$DRIVER" = runsc ]; then \
    touch /etc/docker-under-gvisor && \
    update-alternatives --set iptables /usr/sbin/iptables-legacy && \
    update-alternatives --set ip6tables /usr/sbin/ip6tables-legacy; fi
COPY --chmod=755 files/docker/start.sh /usr/local/bin/start-docker
COPY --chmod=755 files/docker/runc.sh /usr/local/sbin/runc
COPY files/docker/trust.py /usr/local/lib/runc-trust.py
HEALTHCHECK --start-period=5m CMD test -S /run/docker.sock && exec curl --fail --silent --noproxy '*' --unix-socket /run/docker.sock http://localhost/_ping
CMD ["start-docker"]

FROM base AS before-desktop
COPY desktop/dpkg/ files/install.sh /packages/
RUN bash /packages/install.sh prepare

FROM before-desktop AS desktop
ADD desktop/files/*.tar.zst /
RUN bash /packages/install.sh configure
COPY --chmod=755 files/desktop/bin/ /usr/local/bin/
COPY --chmod=755 files/desktop/type_text.py /usr/local/lib/
COPY files/desktop/configure.sh /packages/
RUN bash /packages/configure.sh
ENV DISPLAY=:0 GDK_GL=disable NO_AT_BRIDGE=1 XDG_CURRENT_DESKTOP=XFCE
USER user
WORKDIR /home/user
