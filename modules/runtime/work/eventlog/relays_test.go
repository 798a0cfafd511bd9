package eventlog_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/sqlconn"
	"holon/transport/runtime/testkit/testenv"
)

// relayVariable names the environment variable that makes the test binary deliver from a shared log until its standard input ends. The
// relay needs its own process, so that a test can kill and freeze it.
const relayVariable = "HOLON_TEST_RELAY"

// relayJob configures a relay process.
type relayJob struct {
	// Database has the log, To is where events go by HTTP.
	Database, Dir, To string
}

func runRelayProcess(text string) (err error) {
	defer func() {
		if committed := recover(); committed != nil {
			err = fmt.Errorf("%v", committed)
		}
	}()
	var job relayJob
	if err := json.Unmarshal([]byte(text), &job); err != nil {
		return err
	}
	database, err := postgres.Parse(job.Database)
	if err != nil {
		return err
	}
	r := openRelay(context.Background(), panicT{}, moduledb.Params{Module: "order", Dir: job.Dir, Migrations: schema, Log: slog.New(slog.DiscardHandler),
		Server: &moduledb.Server{Database: database}}, httpPublisher(job.To), wasStaged)
	if _, err := io.Copy(io.Discard, os.Stdin); err != nil {
		return err
	}
	r.out.Stop()
	return r.db.Close(context.Background())
}

// panicT is a require.TestingT for a process without a test. It panics on a failure.
type panicT struct{}

func (panicT) Errorf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }
func (panicT) FailNow()                          { panic("failed") }

// forwardedEvent is an event on its way from a process to the test.
type forwardedEvent struct {
	ID       string
	Metadata message.Metadata
}

// httpPublisher is a publisher that posts.
type httpPublisher string

func (to httpPublisher) Publish(_ string, messages ...*message.Message) error {
	batch := make([]forwardedEvent, len(messages))
	for i, m := range messages {
		batch[i] = forwardedEvent{m.UUID, m.Metadata}
	}
	body, err := json.Marshal(batch)
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(messages[0].Context(), http.MethodPost, string(to), bytes.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		err = errors.New(resp.Status)
	}
	return errors.Join(err, resp.Body.Close())
}

func (httpPublisher) Close() error { return nil }

// ServeHTTP receives the events that relay processes post.
func (s *subscriberSide) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var batch []forwardedEvent
	if err := json.NewDecoder(r.Body).Decode(&batch); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	messages := make([]*message.Message, len(batch))
	for i, c := range batch {
		messages[i] = message.NewMessage(c.ID, nil)
		messages[i].Metadata = c.Metadata
	}
	_ = s.Publish("", messages...) // which does not fail
}

// relayProcess is a process that delivers.
type relayProcess struct {
	*exec.Cmd
	in io.Closer
}

func startRelayProcess(t *testing.T, job relayJob) relayProcess {
	t.Helper()
	job.Dir = t.TempDir()
	text, err := json.Marshal(job)
	require.NoError(t, err)
	o := relayProcess{Cmd: exec.Command(os.Args[0])}
	o.Env, o.Stderr = append(os.Environ(), relayVariable+"="+string(text)), os.Stderr
	o.in, err = o.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, o.Start())
	t.Cleanup(o.kill)
	return o
}

func (o relayProcess) kill() {
	if o.ProcessState == nil {
		_ = o.Process.Kill()
		_ = o.Wait() // the process was killed
	}
}

// TestKilledAndFrozenRelays kills some relays and freezes others for longer than their lease, while events are published. Every event
// must arrive, in order within its key.
func TestKilledAndFrozenRelays(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	keys, each, faults := 100, 20, 3
	if testenv.Proving() {
		keys, each, faults = 1000, 100, 20
	}
	const owners, together, frozen = 4, 10, 4 * time.Second
	url := postgrestest.Database(t)
	p := databaseParams(t, "order", url)
	side := newSubscriberSide()
	to := httptest.NewServer(side)
	t.Cleanup(to.Close)
	writer := startRelay(t, p, side)
	require.NoError(t, writer.exec(t.Context(), "CREATE TABLE counters (key text PRIMARY KEY, n bigint NOT NULL)"))
	writer.out.Stop() // the node still publishes, but delivers nothing
	job := relayJob{Database: url, To: to.URL}
	var nodes [owners]relayProcess
	for i := range nodes {
		nodes[i] = startRelayProcess(t, job)
	}

	var writing sync.WaitGroup
	for w := range together {
		writing.Go(func() {
			for range each {
				for first := w * together; first < keys; first += together * together {
					if err := writer.countAll(t.Context(), first, min(first+together, keys)); err != nil {
						t.Error(err)
						return
					}
				}
			}
		})
	}
	kills, stops := 0, 0
	for n := range faults {
		share := (n + 1) * keys * each / (faults + 1)
		require.Eventually(t, func() bool { return side.count() >= share }, 10*time.Minute, 5*time.Millisecond, "%d of %d came", side.count(), share)
		i := rand.IntN(owners)
		if n%3 == 1 { // a third of them
			stops++
			require.NoError(t, nodes[i].Process.Signal(syscall.SIGSTOP))
			<-time.After(frozen)
			require.NoError(t, nodes[i].Process.Signal(syscall.SIGCONT))
			continue
		}
		kills++
		nodes[i].kill()
		nodes[i] = startRelayProcess(t, job)
	}
	writing.Wait()
	written := time.Now()
	require.Eventually(t, func() bool { return side.count() == keys*each }, time.Minute, 5*time.Millisecond, "%d of %d came", side.count(), keys*each)
	require.Empty(t, side.wrong)
	t.Logf("%d events of %d keys over %d kills and %d nodes frozen for %s: none lost or out of order, %d handed over twice, the last %s after it was announced",
		side.count(), keys, kills, stops, frozen, side.twice, time.Since(written).Round(time.Millisecond))
	for _, o := range nodes {
		require.NoError(t, o.in.Close())
		require.NoError(t, o.Wait())
	}
}

// countAll publishes the next event of several keys in one transaction.
func (r relay) countAll(ctx context.Context, from, to int) error {
	return r.sql.Write(ctx, func(ctx context.Context, db sqlconn.DBTX) error {
		for i := from; i < to; i++ {
			if _, err := r.countIn(ctx, db, fmt.Sprint("key-", i)); err != nil {
				return err
			}
		}
		return nil
	})
}
