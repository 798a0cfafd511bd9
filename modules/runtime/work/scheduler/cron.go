package scheduler

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// cronExpression is a parsed cron expression. It has no time zone: it works on wall-clock times, which are represented as times in UTC.
type cronExpression struct {
	minutes, hours, days, months, weekdays cronValueSet
}

// cronValueSet is the set of values that one field of a cron expression matches.
type cronValueSet struct {
	// values has one bit for each matching value.
	values uint64
	// isWildcard is true if the field has a * or ? without a step above 1.
	isWildcard bool
	// last is the bit set of the weekdays that match only on their last occurrence in a month. For example, FRIL means the last
	// Friday. In the day-of-month field, bit 0 stands for L, the month's last day.
	last uint64
	// nth holds the entries for the nth weekday of a month, as one bit set of weekdays for each n. For example, MON#2 (the second
	// Monday) sets Monday's bit in nth[1].
	nth [5]uint64
}

// cronField describes one of the five fields of a cron expression.
type cronField struct {
	name     string
	min, max int
	// valueNames are the names of the values, starting at min.
	valueNames []string
	// usage lists the allowed values, for error messages.
	usage string
}

var (
	minuteField = cronField{name: "minute", max: 59, usage: "0 to 59"}
	hourField   = cronField{name: "hour", max: 23, usage: "0 to 23"}
	dayField    = cronField{name: "day", min: 1, max: 31, usage: "1 to 31, or L for the last day of the month"}
	monthField  = cronField{name: "month", min: 1, max: 12, usage: "1 to 12, or JAN to DEC",
		valueNames: strings.Fields("january february march april may june july august september october november december")}
	weekdayField = cronField{name: "weekday", max: 6, usage: "0 to 7, SUN to SAT, MON#1 for the first Monday of the month, or FRIL for its last Friday",
		valueNames: strings.Fields("sunday monday tuesday wednesday thursday friday saturday")}
)

var shorthands = map[string]string{
	"@hourly": "0 * * * *", "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@weekly": "0 0 * * 0", "@monthly": "0 0 1 * *",
	"@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *",
}

// parseCron parses a cron expression with five fields, or a shorthand such as @daily.
func parseCron(spec string) (*cronExpression, error) {
	spec = strings.ToLower(strings.TrimSpace(spec))
	texts := strings.Fields(cmp.Or(shorthands[spec], spec))
	switch {
	case len(texts) > 0 && texts[0][0] == '@':
		return nil, errors.New("after @ comes hourly, daily, weekly, monthly, yearly, manual, or every and an interval")
	case len(texts) != 5:
		return nil, fmt.Errorf("it has %d fields, and needs five: minute, hour, day, month, weekday", len(texts))
	}
	c := new(cronExpression)
	into := []*cronValueSet{&c.minutes, &c.hours, &c.days, &c.months, &c.weekdays}
	for i, f := range []*cronField{&minuteField, &hourField, &dayField, &monthField, &weekdayField} {
		for item := range strings.FieldsFuncSeq(texts[i], func(r rune) bool { return r == ',' }) {
			step, ok := f.addItem(into[i], item)
			if !ok {
				return nil, fmt.Errorf("the %s is %q; write *, a range, a step such as */2, or %s", f.name, item, f.usage)
			}
			if step > f.size() {
				return nil, f.stepTooLargeError(step)
			}
		}
	}
	return c, nil
}

func (f *cronField) size() int { return f.max - f.min + 1 }

// stepTooLargeError returns the error for a step that is larger than the field's range.
func (f *cronField) stepTooLargeError(step int) error {
	remedy := "write that value without a step"
	if f == &minuteField || f == &hourField || f == &dayField {
		remedy += fmt.Sprintf(", or @every %d%s for an interval", step, f.name[:1])
	}
	return fmt.Errorf("%w: a step of %d is longer than the field of the %s, so only its first value counts; %s", errMisleading, step, f.name, remedy)
}

// addItem adds one item of a field's comma-separated list to s, and returns the item's step. valid is false if the item cannot be parsed.
func (f *cronField) addItem(s *cronValueSet, item string) (step int, valid bool) {
	if f == &dayField && item == "l" {
		s.last = 1
		return 1, true
	}
	if name, last := strings.CutSuffix(item, "l"); last && f == &weekdayField {
		weekday, valid := f.parseValue(name)
		s.last |= 1 << (weekday % 7)
		return 1, valid
	}
	if name, week, nth := strings.Cut(item, "#"); nth && f == &weekdayField {
		weekday, valid := f.parseValue(name)
		n, err := strconv.Atoi(week)
		if !valid || err != nil || n < 1 || n > len(s.nth) {
			return 0, false
		}
		s.nth[n-1] |= 1 << (weekday % 7)
		return 1, true
	}
	return f.addRange(s, item)
}

// addRange adds a *, a value or a range to s, each with an optional step. A range may wrap around, as 22-2 and FRI-MON do.
func (f *cronField) addRange(s *cronValueSet, item string) (step int, valid bool) {
	span, stepText, stepped := strings.Cut(item, "/")
	step = 1
	if stepped {
		var err error
		if step, err = strconv.Atoi(stepText); err != nil || step < 1 {
			return 0, false
		}
	}
	low, high, ranged := strings.Cut(span, "-")
	from, okFrom := f.parseValue(low)
	to, okTo := f.parseValue(high)
	switch {
	case low == "*" || low == "?":
		from, to, s.isWildcard = f.min, f.max, s.isWildcard || step == 1
	case !okFrom || ranged && !okTo:
		return 0, false
	case !ranged && stepped:
		to = f.max
	case !ranged:
		to = from
	}
	if to < from {
		to += f.size()
	}
	for v := from; v <= to; v += min(step, 64) {
		s.values |= 1 << (f.min + (v-f.min)%f.size())
	}
	return step, true
}

// parseValue parses a number, or a name that may be shortened to three letters or more. Sunday may also be 7.
func (f *cronField) parseValue(text string) (int, bool) {
	for i, name := range f.valueNames {
		if len(text) >= 3 && strings.HasPrefix(name, text) {
			return f.min + i, true
		}
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < f.min || n > f.max && (n != 7 || f != &weekdayField) {
		return 0, false
	}
	return n, true
}

func hasBit(bits uint64, value int) bool { return bits>>value&1 == 1 }

func (c *cronExpression) matchesEveryHour() bool { return c.hours.values == 1<<24-1 }

// maxSearchYears limits the search for the next matching date. A fifth Monday in February can be 40 years away.
const maxSearchYears = 41

// nextMatch returns the first wall-clock time after wall that matches the expression, or the zero time if there is none.
func (c *cronExpression) nextMatch(wall time.Time) time.Time {
	if c.minutes.values == 0 || c.hours.values == 0 {
		return time.Time{}
	}
	end := wall.AddDate(maxSearchYears, 0, 0)
	for t := wall.Truncate(time.Minute).Add(time.Minute); t.Before(end); {
		switch {
		case !hasBit(c.months.values, int(t.Month())):
			t = time.Date(t.Year(), t.Month()+1, 1, 0, 0, 0, 0, time.UTC)
		case !c.matchesDay(t):
			t = t.Truncate(day).Add(day)
		case !hasBit(c.hours.values, t.Hour()):
			t = t.Truncate(time.Hour).Add(time.Hour)
		case !hasBit(c.minutes.values, t.Minute()):
			t = t.Add(time.Minute)
		default:
			return t
		}
	}
	return time.Time{}
}

// matchesDay reports whether the date of t matches. As in cron, if both the day and the weekday are restricted, one match is enough.
func (c *cronExpression) matchesDay(t time.Time) bool {
	weekday := int(t.Weekday())
	byDay := hasBit(c.days.values, t.Day()) || c.days.last != 0 && t.Add(day).Day() == 1
	byWeekday := hasBit(c.weekdays.values|c.weekdays.nth[(t.Day()-1)/7], weekday) || hasBit(c.weekdays.last, weekday) && t.Add(7*day).Month() != t.Month()
	if c.days.isWildcard || c.weekdays.isWildcard {
		return byDay && byWeekday
	}
	return byDay || byWeekday
}
