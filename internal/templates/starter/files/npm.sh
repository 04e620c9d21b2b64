#!/bin/sh
# Runs npm. Before a global install by a user who cannot write to /usr/local, it makes ~/.local that user's prefix.
# The image cannot set the prefix in advance: nvm rejects one, and /usr/local is writable in some sandboxes.
npm=/usr/bin/npm.distrib

installs_globally() {
	global='' installs=''
	case ${npm_config_global-${NPM_CONFIG_GLOBAL-}} in true) global=yes ;; esac
	case " $* " in *' --location global '*) global=yes ;; esac
	for word; do
		case $word in
		--) break ;;
		-C | --prefix | --prefix=* | --userconfig*) return 1 ;;
		--global | --global=true | --location=global | -g | -g? | -?g) global=yes ;;
		i | in | ins | inst | install | add | up | update | upgrade) installs=yes ;;
		link | ln) global=yes installs=yes ;;
		esac
	done
	[ -n "$global" ] && [ -n "$installs" ]
}

writable() {
	for directory in /usr/local/bin /usr/local/lib /usr/local/lib/node_modules; do
		[ ! -e $directory ] || [ -w $directory ] || return 1
	done
}

if installs_globally "$@" && ! writable && [ -w "$HOME" ] && [ "$($npm prefix --global)" = /usr/local ]; then
	# shellcheck disable=SC2088 # npm expands it
	$npm config set prefix '~/.local' --location=user &&
		echo "npm: /usr/local is not writable, so ~/.npmrc now installs global packages in ~/.local" >&2
fi
exec $npm "$@"
