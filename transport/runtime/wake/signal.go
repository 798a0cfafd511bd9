package wake

import "sync"

// Signal wakes any number of waiting goroutines. It has no payload: each goroutine reads the shared state again when it wakes.
// The zero Signal is ready for use.
type Signal struct {
	mu sync.Mutex
	// next is the channel that the next Send closes. It is nil while no goroutine waits.
	next chan struct{}
}

// Next returns a channel that the next Send closes. Call Next before you read the shared state, so that you cannot miss a change
// that happens in between.
func (s *Signal) Next() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next == nil {
		s.next = make(chan struct{})
	}
	return s.next
}

// Send wakes every goroutine that waits on a channel from Next. It never blocks.
func (s *Signal) Send() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next != nil {
		close(s.next)
		s.next = nil
	}
}

// Notify wakes the goroutine that receives from ch, without blocking. Give ch a capacity of 1: a notification then waits for a
// busy receiver, and further ones merge with it.
func Notify(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
