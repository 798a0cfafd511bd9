package admin

import "holon/modules/storage/steps"

// FlowRunList is the reply of GET /flows. HasMore is true if the limit has cut the list.
type FlowRunList struct {
	Items   []steps.State `json:"items"`
	HasMore bool          `json:"more,omitempty"`
}

// FlowRun is the reply of GET /flows/run. It has either Values, or in ValuesWithheld the reason why the requester may not see them.
type FlowRun struct {
	steps.State

	Values         []FlowValue `json:"values,omitempty"`
	ValuesWithheld string      `json:"values_withheld,omitempty"`
}

// FlowValue is a value that a run has recorded.
type FlowValue struct {
	// Step is the position of the value's step, counted from 1. It is 0 for the run's own input and result.
	Step int `json:"step"`
	// Part is "input", "arguments" or "result".
	Part string `json:"part"`
	// JSON is the value with its secrets masked. It is a string, so that a browser does not round large numbers.
	JSON string `json:"json,omitempty"`
	// Omitted names the size limit because of which JSON is empty.
	Omitted string `json:"omitted,omitempty"`
}

// FlowChangeRequest is the body of POST /flows/cancel, resume, park, drop and restart. It selects one run by Key, or All parked runs of the
// flow. With All, Owner.Tenant limits the runs to those of one tenant.
type FlowChangeRequest struct {
	Flow string `json:"flow"`
	Key  string `json:"key,omitempty"`
	Owner
	All bool `json:"all,omitempty"`
}

// FlowForceSuffix after the path of resume or cancel lets the running code take over a run that it does not fit.
const FlowForceSuffix = "/force"

// FlowChangeReply counts the changed runs. If other runs could not be changed, Error has the first reason.
type FlowChangeReply struct {
	Changed int    `json:"changed"`
	Error   string `json:"error,omitempty"`
}
