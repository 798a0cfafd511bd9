package scheduler

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"holon/configs/runtime/settingtext"
)

const day = 24 * time.Hour

// errMisleading is wrapped by the error for a schedule that other cron libraries accept, and run at other times than it seems to say.
var errMisleading = errors.New("would not run as it reads")

// Manual is the Cron of a schedule that runs only on request.
const Manual = "@manual"

// parseSchedule parses a cron expression, an @every interval or Manual for a time zone. The returned function computes the next scheduled
// time, or the zero time if there is none.
func parseSchedule(spec, zone string) (next func(after time.Time) time.Time, err error) {
	location, err := time.LoadLocation(zone)
	if err != nil {
		return nil, fmt.Errorf("zone %q: use a name such as Europe/Berlin, or none for UTC", zone)
	}
	if spec == Manual {
		return func(time.Time) time.Time { return time.Time{} }, nil
	}
	if strings.Contains(spec, "TZ=") {
		return nil, fmt.Errorf("%q: set the time zone in the field Zone", spec)
	}
	if fields := strings.Fields(spec); len(fields) > 0 && strings.EqualFold(fields[0], "@every") {
		return parseInterval(strings.Join(fields[1:], ""), location)
	}
	c, err := parseCron(spec)
	if errors.Is(err, errMisleading) {
		return nil, fmt.Errorf("%q %w", spec, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%q is not a cron expression such as \"30 2 * * *\": %w", spec, err)
	}
	if c.nextMatch(time.Unix(0, 0).UTC()).IsZero() {
		return nil, fmt.Errorf("%q %w: this date never comes; write L for the last day of a month, or %s to run only on request",
			spec, errMisleading, Manual)
	}
	return func(after time.Time) time.Time { return nextTimeInZone(c, location, after) }, nil
}

// parseInterval parses the interval of an @every schedule, such as "10m". The returned function computes the next scheduled time.
func parseInterval(text string, location *time.Location) (next func(after time.Time) time.Time, err error) {
	every, err := settingtext.ParseDuration(text)
	if err != nil {
		return nil, fmt.Errorf("@every needs an interval such as 90s, 10m, 12h or 7d, not %q", text)
	}
	if nearest := max(every.Truncate(time.Second), time.Second); every != nearest {
		return nil, fmt.Errorf("@every %s %w: intervals are whole seconds; write @every %s or more", text, errMisleading, nearest)
	}
	return func(after time.Time) time.Time { return after.Truncate(time.Second).Add(every).In(location) }, nil
}

// nextTimeInZone returns the next time at which the cron expression matches the wall clock in location. The result is later than the
// parameter after. When the clocks change, a later wall-clock time can be an earlier instant. So the function examines every match
// that could come first.
func nextTimeInZone(c *cronExpression, location *time.Location, after time.Time) (first time.Time) {
	before, later := utcOffsetsAround(after, location)
	for wall := c.nextMatch(after.Add(min(before, later)).UTC()); !wall.IsZero(); wall = c.nextMatch(wall) {
		before, later = utcOffsetsAround(wall, location)
		if !first.IsZero() && !wall.Add(-max(before, later)).Before(first) {
			break
		}
		for _, at := range instantsForWallClockTime(wall, location, c.matchesEveryHour()) {
			if at.After(after) && (first.IsZero() || at.Before(first)) {
				first = at.In(location)
			}
		}
	}
	return first
}

// instantsForWallClockTime returns the instants at which a job is due for a scheduled wall-clock time, allowing for daylight saving
// time.
//
// everyHour is true if the hour field matches all 24 hours. The job is then due whenever the clock shows that time, which can be twice
// or never. Any other job is due exactly once. If the time occurs twice, the first occurrence counts. If the time is skipped, the job
// is due when the clock would have shown it.
func instantsForWallClockTime(wall time.Time, location *time.Location, everyHour bool) (due []time.Time) {
	before, later := utcOffsetsAround(wall, location)
	for _, zoneOffset := range []time.Duration{before, later} {
		if at := wall.Add(-zoneOffset); utcOffset(at, location) == zoneOffset {
			due = append(due, at)
		}
	}
	if everyHour {
		return due
	}
	return append(due, wall.Add(-before))[:1]
}

// utcOffsetsAround returns the UTC offsets of a location one day before t and one day after t.
func utcOffsetsAround(t time.Time, location *time.Location) (before, later time.Duration) {
	return utcOffset(t.Add(-day), location), utcOffset(t.Add(day), location)
}

func utcOffset(t time.Time, location *time.Location) time.Duration {
	_, seconds := t.In(location).Zone()
	return time.Duration(seconds) * time.Second
}
