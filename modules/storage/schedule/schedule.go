package schedule

import "context"

// Schedule describes work that runs at calendar times. modules.Schedules takes a list of them.
type Schedule struct {
	// Name is "<module>.<purpose>" in snake_case. Operators use it in commands.
	Name string
	// Cron has five fields: minute, hour, day of the month, month, day of the week. It can also be @daily, @every 10m or 1d, or
	// @manual. Zone is its time zone, such as Europe/Berlin; empty means UTC.
	Cron, Zone string
	// Run does the scheduled work. Its context is cancelled when the node stops, or when the node has not reached PostgreSQL for 7 s.
	// Run must then return within 3 s, because another node may start the same work after that. Interrupted work is repeated after the
	// next start, or on another node. After an error or a panic, Run is retried like a job. It has no time limit.
	Run func(ctx context.Context) error
}
