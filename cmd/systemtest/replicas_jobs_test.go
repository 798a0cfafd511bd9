//go:build linux

package systemtest

import (
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
)

// TestReplicasShareSlowJobs deploys a team's program with the files that it writes, and has a backlog worked off by one replica of the
// subscriber, and then by three. Split, the module that announces keeps its one replica.
func TestReplicasShareSlowJobs(t *testing.T) {
	testenv.LongProof(t) // not parallel: it compares times
	const jobs = 120
	for layout, deployment := range map[string]string{"split": "shop-export", "all-in-one": "shop"} {
		t.Run(layout, func(t *testing.T) {
			t.Parallel()
			inOwnNetwork(t, func() {
				pl := deployWithExport(t, layout)
				service := startSlowService(t)
				pl.scale(1)
				ada := &person{t: t, url: platformURL}
				ada.register("ada@example.com")
				workOff := func(replicas int) time.Duration {
					service.hold()
					for range jobs {
						ada.ask(201, "POST", "/orders", oneBook)
					}
					pl.scale(replicas, deployment)
					return service.release(replicas, jobs)
				}
				one, three := workOff(1), workOff(3)
				t.Logf("%d jobs of %s: %s on one replica, %s on three, %.2f times as fast", jobs, slowJob, one, three, one.Seconds()/three.Seconds())
				require.Greater(t, one.Seconds()/three.Seconds(), 2.7)
			})
		})
	}
}

func deployWithExport(t *testing.T, layout string) *platform {
	t.Helper()
	image, err := exec.LookPath("shop-with-export")
	require.NoError(t, err)
	root := sourceOfHolon(t)
	out, code := typeIn(t, root, nil, image, "new", "deploy")
	require.Zero(t, code, out)
	pl := deploy(t, image, filepath.Join(root, "deploy", "kubernetes", layout))
	for i := range pl.templates {
		pl.templates[i].env = append(pl.templates[i].env, exportURLVariable+"=http://"+slowServiceAddr)
	}
	return pl
}

const (
	slowServiceAddr = platformIP + ":9000"
	slowJob         = 500 * time.Millisecond
)

// slowService takes slowJob for each request, from when it is released.
type slowService struct {
	t *testing.T

	mu       sync.Mutex
	released chan struct{}
	// open counts the requests under way by host, and done those that have ended by order.
	open, done map[string]int
}

func startSlowService(t *testing.T) *slowService {
	t.Helper()
	s := &slowService{t: t}
	door, err := net.Listen("tcp", slowServiceAddr)
	require.NoError(t, err)
	server := &http.Server{Handler: s}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(door) }) // until it is closed
	t.Cleanup(func() { require.NoError(t, server.Close()); serving.Wait() })
	return s
}

func (s *slowService) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	host, order, _ := strings.Cut(r.URL.Path[1:], "/")
	s.mu.Lock()
	if s.open[host]++; s.open[host] > exportJobs.Concurrency {
		s.t.Errorf("%s runs %d jobs at once", host, s.open[host])
	}
	released := s.released
	s.mu.Unlock()
	select {
	case <-released:
		<-time.After(slowJob)
	case <-r.Context().Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open[host]--
	if s.done[order]++; s.done[order] > 1 {
		s.t.Errorf("order %s was exported twice", order)
	}
}

// hold begins a backlog.
func (s *slowService) hold() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.released, s.open, s.done = make(chan struct{}), make(map[string]int), make(map[string]int)
}

// release waits until every replica runs as many jobs as it may, lets them go on, and returns how long all jobs take.
func (s *slowService) release(replicas, jobs int) time.Duration {
	s.t.Helper()
	s.await("not every replica has its jobs", s.open, replicas*exportJobs.Concurrency)
	began := time.Now()
	close(s.released)
	s.await("jobs are left", s.done, jobs)
	return time.Since(began).Round(10 * time.Millisecond)
}

func (s *slowService) await(what string, counts map[string]int, want int) {
	s.t.Helper()
	require.Eventually(s.t, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		sum := 0
		for _, n := range counts {
			sum += n
		}
		return sum >= want
	}, 90*time.Second, 10*time.Millisecond, what)
}
