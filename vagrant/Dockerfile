# The machine of `vagrant up --provider docker`: a bare Debian that Vagrant can log in to. The
# Vagrantfile sets it up like a virtual machine.
FROM debian:13
RUN apt-get update -qq \
    && DEBIAN_FRONTEND=noninteractive apt-get install -qq --no-install-recommends ca-certificates make openssh-server sudo >/dev/null \
    && useradd --create-home --shell /bin/bash vagrant \
    && echo 'vagrant ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/vagrant \
    && mkdir -p /run/sshd
ARG KEY
RUN su vagrant -c 'mkdir -m 700 ~/.ssh && echo "$KEY" >~/.ssh/authorized_keys'
CMD ["/usr/sbin/sshd", "-D", "-e"]
