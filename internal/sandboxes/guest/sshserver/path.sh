# shellcheck shell=sh
# In Paddock's SSH sessions, restores the PATH that /etc/profile has replaced. Elsewhere it does nothing.
if [ -n "${PADDOCK_SSH_PATH-}" ]; then
	case ":${PATH-}:" in
	*":$PADDOCK_SSH_PATH:"*) ;;
	*)
		_paddock_rest="${PATH-}:"
		export PATH="$PADDOCK_SSH_PATH"
		while [ -n "$_paddock_rest" ]; do
			case "::$PATH:" in
			*":${_paddock_rest%%:*}:"*) ;;
			*) PATH="$PATH:${_paddock_rest%%:*}" ;;
			esac
			_paddock_rest="${_paddock_rest#*:}"
		done
		unset _paddock_rest
		;;
	esac
fi
