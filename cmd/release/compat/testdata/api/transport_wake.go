package wake

import "context"
import "time"

type Backoff struct {
	Min time.Duration
	Max time.Duration
}

func (Backoff) Delay(earlierDelays int) time.Duration

func Every(ctx context.Context, interval time.Duration, do func(context.Context))

type InFlight struct {
}

func (*InFlight) Begin() bool
func (*InFlight) Close()
func (*InFlight) Closed() bool
func (*InFlight) Count() int
func (*InFlight) End()
func (*InFlight) Idle() <-chan struct{}
func (*InFlight) Open()
func (*InFlight) Wait(ctx context.Context) error

func Jitter(delay time.Duration) time.Duration

type LogThrottle[K comparable] struct {
	Interval Backoff
	MaxKeys  int
	_        [0]func() // no ==
}

func (*LogThrottle[K]) Allow(key K) (suppressed int, ok bool)

func Notify(ch chan<- struct{})

type Signal struct {
}

func (*Signal) Next() <-chan struct{}
func (*Signal) Send()

func Sleep(ctx context.Context, duration time.Duration) error
