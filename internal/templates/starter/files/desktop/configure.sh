#!/bin/bash
# Configures the desktop, so that nothing asks a question or covers a page on its first start.
set -euo pipefail

# write FILE copies its input.
write() { mkdir -p "${1%/*}" && cat >"$1"; }

# settings CHANNEL GROUP turns lines of NAME=VALUE into defaults of Xfce.
settings() {
	awk -F= -v channel="$1" -v group="$2" '
		BEGIN { printf "<channel name=\"%s\" version=\"1.0\">\n<property name=\"%s\" type=\"empty\">\n", channel, group }
		NF == 2 {
			type = $2 ~ /^-?[0-9]+$/ ? "int" : $2 ~ /^(true|false)$/ && $1 !~ /^title_shadow/ ? "bool" : "string"
			printf "  <property name=\"%s\" type=\"%s\" value=\"%s\"/>\n", $1, type, $2
		}
		END { print "</property>\n</channel>" }' >"$1.xml"
}

for program in scrot xrandr; do ln -s xdotool /usr/local/bin/$program; done
install -d -m 1777 /tmp/.X11-unix /tmp/.ICE-unix

ln -s /usr/share/novnc /opt/noVNC

cd /etc/xdg/xfce4/xfconf/xfce-perchannel-xml
# At its first start, xfwm4 would store each setting and shortcut, and reload after each.
sed 's/^use_compositing=.*/use_compositing=false/' /usr/share/xfwm4/defaults | settings xfwm4 general
sed -i 's|name="default" type="empty">|name="custom" type="empty"><property name="override" type="bool" value="true"/>|' xfce4-keyboard-shortcuts.xml
settings keyboards Default <<<KeyRepeat=false # on a busy host, one press could repeat
# The SDKs' create returns once xfdesktop runs, but a window gets the focus only if xfwm4 is ready by then.
start='until xprop -root _NET_CLIENT_LIST | grep -q 0x; do sleep 0.2; done; exec xfdesktop'
sed -i "s#<value type=\"string\" value=\"xfdesktop\"/>#$(printf '<value type="string" value="%s"/>' sh -c "$start")#" xfce4-session.xml
# The panel loses its buttons for logging out and for a program that is not installed.
sed '/<value type="int" value="1[06]"\/>/d' ../../panel/default.xml >xfce4-panel.xml
sed -i 's/"Tango"/"Adwaita"/' xsettings.xml
sed -i 's/^WebBrowser=.*/WebBrowser=chromium/; s/^TerminalEmulator=.*/TerminalEmulator=xfce4-terminal/' ../../helpers.rc

write /usr/local/share/applications/google-chrome.desktop <<'EOF'
[Desktop Entry]
Type=Application
Name=Chromium
Exec=google-chrome %U
NoDisplay=true
EOF
write /etc/xdg/mimeapps.list <<'EOF'
[Default Applications]
application/pdf=chromium.desktop
image/gif=chromium.desktop
image/jpeg=chromium.desktop
image/png=chromium.desktop
image/svg+xml=chromium.desktop
image/webp=chromium.desktop
text/html=chromium.desktop
text/plain=org.xfce.mousepad.desktop
EOF
write /etc/chromium.d/desktop <<'EOF'
# The sandbox is the isolation. It has no GPU and no keyring, and /dev/shm is small.
CHROMIUM_FLAGS="$CHROMIUM_FLAGS --no-sandbox --disable-gpu --password-store=basic --disable-dev-shm-usage"
CHROMIUM_FLAGS="$CHROMIUM_FLAGS --no-first-run --hide-crash-restore-bubble --start-maximized --disable-background-networking"
# On a busy host, Chromium would give up on its own processes after 15 seconds.
CHROMIUM_FLAGS="$CHROMIUM_FLAGS --ipc-connection-timeout=300 --disable-gpu-watchdog --disable-hang-monitor"
# A lock in saved files names another sandbox's host name, so Chromium would not break it.
if [ -L "$HOME/.config/chromium/SingletonLock" ] && ! pgrep -f '^/usr/lib/chromium/chromium' >/dev/null; then
	rm -f "$HOME/.config/chromium/SingletonLock"
fi
EOF
write /etc/chromium/policies/managed/desktop.json <<'EOF'
{
  "AutofillAddressEnabled": false,
  "BookmarkBarEnabled": false,
  "CommandLineFlagSecurityWarningsEnabled": false,
  "ComponentUpdatesEnabled": false,
  "DefaultBrowserSettingEnabled": false,
  "PasswordManagerEnabled": false,
  "TranslateEnabled": false
}
EOF
rm -r /packages
