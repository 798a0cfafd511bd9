package relay

import "time"

type RelayState struct {
	Module       string
	Subscriber   string
	Resting      bool
	Since        time.Time
	Reason       string
	Until        time.Time
	Dropped      int64
	DroppedSince time.Time
}

type Traffic struct {
	Module     string
	Subscriber string
	Delivered  uint64
	Open       int
	Parked     int
	Oldest     time.Time
	Resting    bool
}
