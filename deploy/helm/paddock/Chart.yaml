apiVersion: v2
name: paddock
description: Sandboxes and Workspaces for AI agents, isolated by gVisor
type: application
# `make package` replaces both versions with the release's.
version: 0.0.0
appVersion: dev
kubeVersion: ">=1.27.0-0"
home: https://github.com/paddock-dev/paddock
