package admin

import "time"

// TimerList is the answer of /events/due.
type TimerList struct {
	Items []Timer `json:"items"`
}

// Timer is an event that is to be announced at a time.
type Timer struct {
	Topic string    `json:"topic"`
	Key   string    `json:"key"`
	Due   time.Time `json:"due"`
}

// TimerRequest has a timer go off at once, or never.
type TimerRequest struct {
	Topic  string `json:"topic"`
	Key    string `json:"key"`
	Cancel bool   `json:"cancel,omitempty"`
}
