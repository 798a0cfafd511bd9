package scheduler

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/robfig/cron/v3"
	"github.com/stretchr/testify/require"
)

func TestTimes(t *testing.T) {
	t.Parallel()
	const berlin, newYork, form = "Europe/Berlin", "America/New_York", "2006-01-02T15:04Z07:00"
	// The first time in each row is the starting point.
	for _, row := range []struct{ spec, zone, times string }{
		{"30 2 * * *", berlin, "2026-06-01T12:00+02:00 2026-06-02T02:30+02:00 2026-06-03T02:30+02:00"},
		{"30 2 * * *", berlin, "2026-03-28T12:00+01:00 2026-03-29T03:30+02:00 2026-03-30T02:30+02:00"},
		{"30 2 * * *", berlin, "2026-03-29T03:10+02:00 2026-03-29T03:30+02:00"},
		{"30 2 * * *", berlin, "2026-10-24T12:00+02:00 2026-10-25T02:30+02:00 2026-10-26T02:30+01:00"},
		{"0 * * * *", berlin, "2026-10-25T01:30+02:00 2026-10-25T02:00+02:00 2026-10-25T02:00+01:00 2026-10-25T03:00+01:00"},
		{"0 * * * *", berlin, "2026-03-29T01:30+01:00 2026-03-29T03:00+02:00 2026-03-29T04:00+02:00"},
		{"@every 90m", berlin, "2026-03-29T01:30+01:00 2026-03-29T04:00+02:00 2026-03-29T05:30+02:00"},
		{"30 0 1 * *", berlin, "2026-03-29T01:30+01:00 2026-04-01T00:30+02:00"},
		{"30 2 * * *", newYork, "2027-03-13T12:00-05:00 2027-03-14T03:30-04:00 2027-03-15T02:30-04:00"},
		{"0 1,2 * * *", newYork, "2027-03-13T12:00-05:00 2027-03-14T01:00-05:00 2027-03-14T03:00-04:00 2027-03-15T01:00-04:00"},
		{"30 1 * * *", newYork, "2027-11-06T12:00-04:00 2027-11-07T01:30-04:00 2027-11-08T01:30-05:00"},
		{"@daily", "America/Santiago", "2026-09-05T12:00-04:00 2026-09-06T01:00-03:00 2026-09-07T00:00-03:00"},
		{"15,40 2 * * *", "Australia/Lord_Howe", "2026-10-03T12:00+10:30 2026-10-04T02:40+11:00 2026-10-04T02:45+11:00"},
		{"0 3 * * 7", "", "2027-01-01T00:00Z 2027-01-03T03:00Z 2027-01-10T03:00Z"},
		{"0 3 * * SAT-SUN", "", "2027-01-01T00:00Z 2027-01-02T03:00Z 2027-01-03T03:00Z 2027-01-09T03:00Z"},
		{"0 3 * * 6-7", "", "2027-01-01T00:00Z 2027-01-02T03:00Z 2027-01-03T03:00Z 2027-01-09T03:00Z"},
		{" 0 23-1 * March Monday,Tues ", "", "2027-03-01T12:00Z 2027-03-01T23:00Z 2027-03-02T00:00Z 2027-03-02T01:00Z 2027-03-02T23:00Z"},
		{"0 0 L * *", "", "2028-01-01T00:00Z 2028-01-31T00:00Z 2028-02-29T00:00Z"},
		{"0 0 * * 1#1,FRIL", "", "2027-01-01T00:00Z 2027-01-04T00:00Z 2027-01-29T00:00Z 2027-02-01T00:00Z 2027-02-26T00:00Z"},
		{"0 0 29 2 *", "", "2096-03-01T00:00Z 2104-02-29T00:00Z"},
		{"@every 1d", "", "2027-01-01T10:00Z 2027-01-02T10:00Z"},
	} {
		next, err := parseSchedule(row.spec, row.zone)
		require.NoError(t, err)
		want := strings.Fields(row.times)
		at, err := time.Parse(form, want[0])
		require.NoError(t, err)
		for _, want := range want[1:] {
			at = next(at)
			require.Equal(t, want, at.Format(form), row)
		}
	}
}

// Daily work runs once a day, and never before its time, in zones that change their clocks in every known way.
func TestOnceADayInEveryKindOfZone(t *testing.T) {
	t.Parallel()
	for _, zone := range strings.Fields(`America/New_York America/Havana America/Santiago America/Nuuk America/St_Johns Europe/Dublin Africa/Cairo
		Africa/Casablanca Asia/Beirut Asia/Kathmandu Australia/Lord_Howe Pacific/Chatham Pacific/Kiritimati Antarctica/Troll`) {
		for _, hour := range []int{0, 1, 2, 3, 23} {
			next, err := parseSchedule(fmt.Sprintf("15 %d * * *", hour), zone)
			require.NoError(t, err)
			at := next(time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC))
			want := time.Date(at.Year(), at.Month(), at.Day(), hour, 15, 0, 0, time.UTC)
			for range 366 {
				late := at.Add(utcOffset(at, at.Location())).Sub(want)
				jump := utcOffset(at, at.Location()) - utcOffset(at.Add(-3*time.Hour), at.Location())
				if late != 0 && (late != jump || jump < 0) {
					require.Failf(t, "not on time", "%s: %s for %s", zone, at, want)
				}
				at, want = next(at), want.Add(day)
			}
		}
	}
}

func TestRefusedSchedules(t *testing.T) {
	t.Parallel()
	for spec, want := range map[string]string{
		"0 0 30 2 *": "never comes", "*/90 * * * *": "@every 90m", "0 */36 * * *": "@every 36h",
		"@every 0s": "every 1s", "@every -5m": "every 1s", "@every 100ms": "every 1s", "@every 2500ms": "every 2s",
		"30 2 * *": "has 4 fields", "* * * * * *": "has 6 fields", "": "has 0 fields", "@reboot": "hourly, daily", "@every week": "such as 90s",
		"CRON_TZ=UTC 0 0 * * *": "in the field Zone", "60 * * * *": "0 to 59", "0 0 15W * *": "L for the last day", "0 0 * * 1#6": "MON#1",
		"0 0 * * L": "FRIL", "*/0 * * * *": "the minute", "0 0 * ma *": "JAN to DEC",
	} {
		_, err := parseSchedule(spec, "")
		require.ErrorContains(t, err, want, spec)
	}
	_, err := parseSchedule("@daily", "Mars")
	require.ErrorContains(t, err, "Europe/Berlin")
}

// FuzzCron checks that every expression that robfig/cron accepts has the same meaning here, unless it is misleading. Programs were
// written for that library.
func FuzzCron(f *testing.F) {
	for _, spec := range []string{"*/7 1-20/3 ? jan-JUN mon,5", "0 0 */2 * 3", "5/20 +4 13 * 1/2", "0 0 1,,15 * *-2", "0 0 L * 5L,1#2", "@weekly", "@every 1h1500ms"} {
		f.Add(spec, uint32(1_800_000_000))
	}
	f.Fuzz(func(t *testing.T, spec string, seconds uint32) {
		next, err := parseSchedule(spec, "")
		if strings.Contains(spec, "TZ=") {
			return
		}
		from := time.Unix(int64(seconds), 0).UTC()
		if err == nil {
			at := next(from)
			require.True(t, at.IsZero() || at.After(from))
		}
		peer, refused := cron.ParseStandard(spec)
		if refused != nil || errors.Is(err, errMisleading) {
			return
		}
		require.NoError(t, err)
		if want := peer.Next(from); !want.IsZero() { // it gives up after five years
			require.Equal(t, want, next(from))
		}
	})
}
