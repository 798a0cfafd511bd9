package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/require"
)

// usageMeter measures the CPU time, SQL statements and round trips that a system uses during one measurement.
type usageMeter struct {
	t      testing.TB
	system *system
	before figures
	began  time.Time
	// stopProbe ends probeDelay. It is nil if the route to the database adds no delay.
	stopProbe func() (delay, pings float64)
	// profilePath is the path of the profile files without an extension. It is empty if profiling is off.
	profilePath string
	profiling   sync.WaitGroup
}

// startUsageMeter begins a measurement. If HOLON_BENCH_PROFILE is set, it also profiles the first node for the duration d.
func startUsageMeter(t testing.TB, s *system, d time.Duration) *usageMeter {
	m := &usageMeter{t: t, system: s}
	if s.db != nil {
		execute(t, s.db.DB, "CHECKPOINT") // so that no checkpoint falls due during the measurement
		s.db.server.resetStatements(t)
	}
	if dir := os.Getenv("HOLON_BENCH_PROFILE"); dir != "" {
		require.NoError(t, os.MkdirAll(dir, 0o750))
		m.profilePath = filepath.Join(dir, strings.ReplaceAll(strings.TrimPrefix(t.Name(), "Benchmark"), "/", "-")+"-"+s.name)
		if s.nodes[0].Admin != "" {
			m.profiling.Go(func() { m.saveProfile("profile", ".pprof", d) })
			m.profiling.Go(func() { m.saveProfile("allocs", "-allocs.pprof", d) })
			t.Cleanup(m.profiling.Wait)
		}
	}
	if s.route.link != nil {
		m.stopProbe = probeDelay(t, s.route.link, s.db.address)
	}
	m.before, m.began = m.readCounters(), time.Now()
	return m
}

// saveProfile fetches a profile of the next d from the first node. kind is "profile" for the CPU, or "allocs".
func (m *usageMeter) saveProfile(kind, suffix string, d time.Duration) {
	profile, err := getAdminPage(m.system.nodes[0], fmt.Sprintf("/debug/pprof/%s?seconds=%.0f", kind, d.Seconds()))
	if err == nil {
		err = os.WriteFile(m.profilePath+suffix, profile, 0o600)
	}
	if err != nil {
		m.t.Errorf("profile a node: %v", err)
	}
}

// readCounters returns the current values of the cumulative counters.
func (m *usageMeter) readCounters() figures {
	s := m.system
	f := figures{"client-cpu-µs": processCPU(m.t, os.Getpid()), "machine": machineCPU(m.t)}
	for _, n := range s.nodes {
		f["node-cpu-µs"] += processCPU(m.t, n.PID())
	}
	if s.db == nil {
		return f
	}
	f["server-cpu-µs"] = processTreeCPU(m.t, s.db.server.pid)
	if s.route.link == nil {
		f["statements"] = s.db.server.countStatements(m.t, "%")
		return f
	}
	f["statements"] = float64(s.route.counts.statements.Load())
	f["conflicts"] = float64(s.route.counts.conflicts.Load())
	f["round-trips"] = float64(s.route.link.RoundTrips())
	return f
}

// stopAndDivide ends the measurement, and returns the usage per operation for n operations. The figure "other-cores" is the CPU use of
// all other processes; a high value means that the run was disturbed.
func (m *usageMeter) stopAndDivide(n float64, operation string) figures {
	f := make(figures)
	if m.stopProbe != nil {
		delay, pings := m.stopProbe()
		f["delay-ms"] = delay
		m.before["round-trips"] += pings
	}
	used := m.readCounters()
	for unit := range used {
		used[unit] -= m.before[unit]
	}
	others := used["machine"] - used["client-cpu-µs"] - used["node-cpu-µs"] - used["server-cpu-µs"]
	f["other-cores"] = max(0, others) / float64(time.Since(m.began).Microseconds())
	delete(used, "machine")
	for unit, amount := range used {
		f[unit+"/"+operation] = amount / n
	}
	if db := m.system.db; db != nil && m.profilePath != "" {
		list := db.server.slowestStatements(m.t, n)
		fmt.Fprintf(os.Stderr, "\n%s\n%s", m.profilePath, list) // not t.Log, which cuts a benchmark's output after ten lines
		require.NoError(m.t, os.WriteFile(m.profilePath+".txt", []byte(list), 0o600))
	}
	return f
}

// processCPU returns the CPU time of a process in microseconds.
func processCPU(t testing.TB, pid int) float64 {
	p, err := procfs.NewProc(pid)
	require.NoError(t, err)
	stat, err := p.Stat()
	require.NoError(t, err)
	return stat.CPUTime() * 1e6
}

// machineCPU returns the busy time of all cores in microseconds, including time taken by the hypervisor.
func machineCPU(t testing.TB) float64 {
	fs, err := procfs.NewDefaultFS()
	require.NoError(t, err)
	stat, err := fs.Stat()
	require.NoError(t, err)
	c := stat.CPUTotal
	return (c.User + c.Nice + c.System + c.IRQ + c.SoftIRQ + c.Steal) * 1e6
}

// processTreeCPU returns the CPU time of a process and of its running and exited children, in microseconds.
func processTreeCPU(t testing.TB, pid int) (micros float64) {
	const microsPerTick = 1e6 / 100 // USER_HZ is the same on every Linux
	all, err := procfs.AllProcs()
	require.NoError(t, err)
	for _, p := range all {
		// Stat fails for a child that has just exited. Its time is then included in the parent's.
		if stat, err := p.Stat(); err == nil && (stat.PID == pid || stat.PPID == pid) {
			micros += stat.CPUTime()*1e6 + float64(stat.CUTime+stat.CSTime)*microsPerTick
		}
	}
	return micros
}
