package admin

import "holon/modules/storage/steps"

// FlowRunList is the reply of GET /flows. HasMore is true if the limit has cut the list.
type FlowRunList struct {
	Items   []steps.State `json:"items"`
	HasMore bool          `json:"more,omitempty"`
}

// FlowChangeRequest is the body of POST /flows/cancel, resume and drop. It selects one run by Key, or All parked runs of the flow.
type FlowChangeRequest struct {
	Flow string `json:"flow"`
	Key  string `json:"key,omitempty"`
	All  bool   `json:"all,omitempty"`
}

// FlowChangeReply counts the changed runs. If other runs could not be changed, Error has the first reason.
type FlowChangeReply struct {
	Changed int    `json:"changed"`
	Error   string `json:"error,omitempty"`
}
