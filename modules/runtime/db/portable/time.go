package portable

import (
	"database/sql/driver"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// timeLayout is the stored form of a time. It has a fixed width and is in UTC, so the texts sort in time order. SQLite's date
// functions can parse it.
const timeLayout = "2006-01-02 15:04:05.000000Z"

// FormatTime returns the stored form of a time. Like the PostgreSQL driver, it truncates to microseconds.
func FormatTime(t time.Time) (string, error) {
	if t = t.UTC(); t.Year() < 0 || t.Year() > 9999 {
		return "", fmt.Errorf("SQLite stores times in the years 0 to 9999, not in the year %d", t.Year())
	}
	return t.Format(timeLayout), nil
}

// parseStoredTime parses only the exact form that FormatTime returns.
func parseStoredTime(text string) (time.Time, bool) {
	const day = len(time.DateOnly)
	if len(text) != len(timeLayout) || text[day] != ' ' || text[len(text)-1] != 'Z' {
		return time.Time{}, false
	}
	t, err := time.Parse(time.RFC3339, text[:day]+"T"+text[day+1:]) // package time has a fast path for this layout
	return t, err == nil
}

// inputLayouts are the time formats of ISO 8601, SQLite and PostgreSQL. Those with seconds also accept fractions of a second.
var inputLayouts = [...]string{
	"2006-01-02 15:04:05Z07:00", "2006-01-02 15:04:05 -0700", "2006-01-02 15:04:05Z07", time.DateTime, "2006-01-02 15:04", time.DateOnly,
}

// ParseTime parses a time in any form that an SQLite database may contain. That includes the form of time.Time.String, which SQLite's
// driver writes by default. A time without an offset is in UTC.
func ParseTime(text string) (time.Time, bool) {
	if t, ok := parseStoredTime(text); ok {
		return t, true
	}
	if day := len(time.DateOnly); len(text) > day && text[day] == 'T' {
		text = text[:day] + " " + text[day+1:]
	}
	if fields := strings.SplitN(text, " ", 4); len(fields) == 4 { // drop the zone's name and the monotonic clock reading
		text = strings.Join(fields[:3], " ")
	}
	for _, layout := range inputLayouts {
		if t, err := time.Parse(layout, text); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// normalizeTime converts a time from any form that ParseTime accepts to the stored form.
func normalizeTime(text string) (string, error) {
	t, ok := ParseTime(text)
	if !ok {
		return "", fmt.Errorf("%q is not a time such as 2026-01-31 12:00:00Z", text)
	}
	return FormatTime(t)
}

// computeDays implements holon_days(a, operator, b), which adds days to a date, subtracts them, or counts those between two dates.
func computeDays(args []driver.Value) (driver.Value, error) {
	const secondsPerDay = 24 * 60 * 60
	a, operator, b := textOf(args[0]), textOf(args[1]), textOf(args[2])
	if _, isDays := args[0].(int64); isDays && operator == "+" {
		a, b = b, a
	}
	date, isDate := ParseTime(a)
	other, isOtherDate := ParseTime(b)
	days, err := strconv.ParseInt(b, 10, 32)
	switch {
	case isDate && isOtherDate && operator == "-":
		return (date.Unix() - other.Unix()) / secondsPerDay, nil
	case isDate && err == nil && operator == "+":
		return FormatTime(date.AddDate(0, 0, int(days)))
	case isDate && err == nil && operator == "-":
		return FormatTime(date.AddDate(0, 0, -int(days)))
	}
	return nil, errors.New("a date can only be moved by a number of days, or subtracted from another date")
}

// refuseInterval implements holon_interval(a, operator, b), which stands for all arithmetic on times.
func refuseInterval([]driver.Value) (driver.Value, error) {
	return nil, errors.New("SQLite has no intervals: compute with times in Go")
}
