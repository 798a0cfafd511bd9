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

func IsTogether(ctx context.Context) bool

func Jitter(delay time.Duration) time.Duration

type LogThrottle[K comparable] struct {
	Interval Backoff
	MaxKeys  int
	_        [0]func() // no ==
}

func (*LogThrottle[K]) Allow(key K) (suppressed int, ok bool)

const MaxTogetherDelay time.Duration = 1000000000

func NextTick(t time.Time, interval time.Duration) time.Time

func Notify(ch chan<- struct{})

const QuickRound time.Duration = 250000000

type Signal struct {
}

func (*Signal) Next() <-chan struct{}
func (*Signal) Send()

func Sleep(ctx context.Context, duration time.Duration) error

func Together(ctx context.Context, allowed bool) context.Context
