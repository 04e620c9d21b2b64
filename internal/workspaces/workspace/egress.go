package workspace

// Egress refers to the log of a run's outbound traffic, which outlives its sandbox.
type Egress struct {
	Key     string   // of the log in the object store; empty if there was no traffic
	Blocked []string `json:",omitempty"` // entries of allowOut that would allow some blocked traffic
}
