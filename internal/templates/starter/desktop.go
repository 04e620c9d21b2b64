package starter

import "github.com/paddock-dev/paddock/internal/templates/template"

// desktop has the programs that E2B's desktop SDKs and the console's screen run.
var desktop = Starter{Name: template.StarterDesktop, Memory: "2Gi", Disk: "2Gi", packages: []string{
	// dbus-x11 provides the session bus, for which other packages would bring systemd.
	"dbus-x11", "librsvg2-common", "xfce4-panel", "xfce4-session", "xfdesktop4", "xfwm4", "xvfb",
	"chromium", "mousepad", "thunar", "xfce4-terminal",
	"fonts-dejavu-core", "fonts-liberation", "fonts-noto-color-emoji", "fonts-noto-core", "fonts-wqy-microhei",
	"libgtk-3-bin", "python3-xlib", "scrot", "x11-utils", "x11-xserver-utils", "xclip", "xdg-utils", "xdotool",
	"net-tools", "novnc", "socat", "x11vnc",
}}
