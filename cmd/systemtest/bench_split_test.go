package systemtest

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	// splitRounds is how often BenchmarkSplit asks each side, for splitSeconds each time.
	splitRounds  = 7
	splitSeconds = 2
)

// BenchmarkSplit has wrk read an account and place orders over 64 connections, from one process that runs everything and from two: the
// gateway, and user and order behind it. Both are asked in turns. It reports the rate of the two as a part of that of the one, and the CPU
// time of all that serve, so that what a module costs elsewhere is seen; each is the median of the rounds.
func BenchmarkSplit(b *testing.B) {
	if _, err := exec.LookPath("wrk"); err != nil {
		b.Skip("wrk is not installed: apt-get install wrk")
	}
	script, err := filepath.Abs(filepath.Join("testdata", "wrk", "orders.lua"))
	require.NoError(b, err)
	whole := start(b, b.TempDir())
	dir := b.TempDir()
	front := start(b, dir, "--name", "front", "-m", "gateway,registry")
	back := start(b, dir, "--name", "back", "-m", "user,order", "--join", front.GossipAddr())
	sides := []*side{{name: "one", nodes: []*process{whole}}, {name: "two", nodes: []*process{front, back}}}
	for _, s := range sides {
		s.person = &person{t: b, url: s.nodes[0].URL}
		s.id = s.person.register("ada@example.com")
	}
	run := 0
	for _, c := range []struct {
		name string
		ask  func(b *testing.B, s *side, seconds int) float64
	}{
		{"get-user", func(b *testing.B, s *side, seconds int) float64 {
			return wrkGet(b, s.person.url+"/users/"+s.id, s.person.token, seconds)
		}},
		{"place-order", func(b *testing.B, s *side, seconds int) float64 {
			run++
			rate := wrk(b, seconds, []string{"TOKEN=" + s.person.token, "ORDER=" + oneBook, fmt.Sprint("RUN=", run)}, "-s", script, s.person.url)
			for _, p := range s.nodes {
				p.AwaitDelivered()
			}
			return rate
		}},
	} {
		b.Run(c.name, func(b *testing.B) {
			for _, s := range sides {
				c.ask(b, s, 1) // connections are opened, and buffers as large as they will be
			}
			all := make(figures)
			for range splitRounds {
				var rates [2]float64
				for i, s := range sides {
					before := cpuOfAll(b, s.nodes)
					rates[i] = c.ask(b, s, splitSeconds)
					all.add(s.name+"-req/s", rates[i])
					all.add(s.name+"-cpu-µs/op", float64((cpuOfAll(b, s.nodes)-before).Microseconds())/(rates[i]*splitSeconds))
				}
				all.add("two/one", rates[1]/rates[0])
			}
			all.report(b)
		})
	}
}

// side is one of those that are compared: its nodes, the gateway's first.
type side struct {
	name   string
	nodes  []*process
	person *person
	id     string
}

// gossipOf is what other nodes name to join a node.
// wrkGet has wrk read from an address. token may be empty.
func wrkGet(b *testing.B, url, token string, seconds int, more ...string) float64 {
	b.Helper()
	if token != "" {
		more = append(more, "-H", "Authorization: Bearer "+token)
	}
	return wrk(b, seconds, nil, append(more, url)...)
}

// wrk asks over 64 connections and returns how many answers a second there were, all of them good.
func wrk(b *testing.B, seconds int, env []string, args ...string) float64 {
	b.Helper()
	cmd := exec.CommandContext(b.Context(), "wrk", append([]string{"-t1", "-c64", fmt.Sprintf("-d%ds", seconds)}, args...)...)
	cmd.Env = append(cmd.Environ(), env...)
	out, err := cmd.CombinedOutput()
	require.NoError(b, err, "%s", out)
	require.NotRegexp(b, wrkRefused, string(out))
	found := wrkRate.FindStringSubmatch(string(out))
	require.Len(b, found, 2, "%s", out)
	rate, err := strconv.ParseFloat(found[1], 64)
	require.NoError(b, err)
	return rate
}

// cpuOfAll is the CPU time that nodes have taken together.
func cpuOfAll(b *testing.B, nodes []*process) (sum time.Duration) {
	for _, p := range nodes {
		sum += cpuOf(b, p.PID())
	}
	return sum
}
