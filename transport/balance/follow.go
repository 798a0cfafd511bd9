package balance

import (
	"errors"
	"io"
	"sync"

	"github.com/go-kit/kit/sd"
)

// Follow keeps the set as the instancer tells it, until stop is called, which returns when nothing runs any more. While
// the instancer has nothing but an error to tell, the set stays: what was known last may still be there. tell is given
// what could not be used; it may be nil. Connections to instances that went are closed in the background.
func (s *Set) Follow(i sd.Instancer, tell func(error)) (stop func()) {
	events := make(chan sd.Event, 1)
	over := make(chan struct{})
	var running sync.WaitGroup
	report := func(err error) {
		if err != nil && tell != nil && !errors.Is(err, io.EOF) {
			tell(err)
		}
	}
	update := func(instances []string) {
		gone, bad := s.Update(instances)
		for _, err := range bad {
			report(err)
		}
		for _, c := range gone {
			running.Go(func() { report(c.Close()) })
		}
	}
	running.Go(func() {
		for {
			select {
			case e := <-events:
				if report(e.Err); e.Err == nil {
					update(e.Instances)
				}
			case <-over:
				update(nil)
				return
			}
		}
	})
	i.Register(events)
	return func() {
		i.Deregister(events)
		close(over)
		running.Wait()
	}
}
