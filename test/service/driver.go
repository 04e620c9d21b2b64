package service

// DriverEnv returns the settings of hosts that default to a driver, followed by more. They also offer
// runsc, which builds need. MicroVMs are emulated, which works on every machine and is slow.
func DriverEnv(driver string, more ...string) []string {
	if driver == "runsc" {
		return more
	}
	return append([]string{
		"PADDOCK_DRIVERS=runsc," + driver, "PADDOCK_DEFAULT_DRIVER=" + driver,
		"PADDOCK_MICROVM_ACCEL=tcg", "PADDOCK_START_TIMEOUT=5m", "PADDOCK_CREATE_TIMEOUT=6m", "PADDOCK_TRANSITION_TIMEOUT=10m",
	}, more...)
}
