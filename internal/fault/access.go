package fault

// LoopbackOnly is a host's reply to a proxy that may not reach a server. The proxy's
// callers see PortNotOpen with this remedy.
var PortLoopbackOnly = code("port_loopback_only", ClassConflict, 0, "the server listens only on the sandbox's loopback interface, and its port is not exposed", "expose the port with `paddock sandbox update --port`, or bind the server to 0.0.0.0")
