package core

import "holon/modules/registry/internal/spread"

type Released struct {
	Ended   map[string]int
	Unasked map[string]string
}

type State struct {
	Leases   int
	Overdue  int
	Guard    bool
	Since    string
	Seq      uint64
	Learning bool
	Peers    []spread.State
}
