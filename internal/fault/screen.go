package fault

// A sandbox's screen in the console.
var (
	DisplayNotFound = code("display_not_found", ClassConflict, 0, "the sandbox runs no X display, or lacks the programs that show one", "create the sandbox from the template of `paddock tpl starter desktop`, and run `start-desktop` in it")
	StreamClosed    = code("stream_closed", ClassConflict, 0, "the display or its VNC server stopped while the screen was shown", "connect again; if the display has stopped, first run `start-desktop` in the sandbox")
)
