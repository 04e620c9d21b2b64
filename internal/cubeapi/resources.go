package cubeapi

// TemplateResources is what each sandbox of a template gets, with units and
// defaults resolved. A create can change what the template does not set itself.
type TemplateResources struct {
	MilliCPU  int64 `json:"milli_cpu"`
	MemBytes  int64 `json:"mem_bytes"`
	DiskBytes int64 `json:"disk_bytes"` // of the writable layer
	ShmBytes  int64 `json:"shm_bytes"`
}
