#!/bin/sh
# This directory is first in the PATH of the packages that set-up installs.
# Their scripts start, stop and restart no service.
exit 0
