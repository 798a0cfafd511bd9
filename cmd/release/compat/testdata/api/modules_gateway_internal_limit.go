package limit

import "time"

type Policy struct {
	Name     string
	Requests int
	Per      time.Duration
	Burst    int
}

func (Policy) Header() string
func (Policy) Validate() error
