//go:build linux

package systemtest

import (
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/backup/continuous/target/targettest"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/testkit/testenv"
)

// TestDiskLost checks that the continuous backup restores a destroyed data dir under load, and loses no more than its reported lag.
func TestDiskLost(t *testing.T) {
	testenv.Slow(t)
	bucket := targettest.NewS3Bucket(t)
	t.Parallel()
	losses := 2
	if testenv.Proving() {
		losses = 5
	}
	for name, env := range map[string][]string{"folder": {"HOLON_BACKUP_TO=" + t.TempDir()}, "s3": bucketEnv(bucket)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startBackupFixture(t, env)
			for range losses {
				s.load.start()
				s.awaitCatchUp()
				<-time.After(rand.N(testDuration(500*time.Millisecond, 3*time.Second))) // at a random point between two uploads
				s.loseDiskAndRestore()
			}
		})
	}
}

// TestBackupTargetFails checks that orders go on while the backup target is unavailable, that the node reports it, and that the backup
// catches up.
func TestBackupTargetFails(t *testing.T) {
	testenv.Deep(t)
	bucket := targettest.NewS3Bucket(t)
	t.Parallel()
	t.Run("s3", func(t *testing.T) {
		t.Parallel()
		s := startBackupFixture(t, append(bucketEnv(bucket), "HOLON_BACKUP_EVERY=100ms"))
		s.load.start()
		s.awaitCatchUp() // a module without a first copy has no lag
		s.checkTargetOutage(bucket.Disconnect, bucket.Reconnect, "no S3 response from 127.0.0.1")
		if testenv.Proving() {
			s.checkTargetOutage(bucket.Hang, bucket.Reconnect, "i/o timeout") // after a minute
		}
		s.checkTargetOutage(bucket.Hang, bucket.Reconnect, "")
		s.loseDiskAndRestore()

		bucket.Hang()
		s.node.Kill()
		s.start() // the start does not wait for the target
		s.load.start()
		s.load.awaitOrders(20)
		bucket.Reconnect()
		s.awaitCatchUp()
		s.loseDiskAndRestore()
	})
	t.Run("folder", func(t *testing.T) {
		t.Parallel()
		disk := diskFiller{t, smallDisk(t)}
		to := disk.dir + "/holon"
		require.NoError(t, os.Mkdir(to, 0o700))
		s := startBackupFixture(t, []string{"HOLON_BACKUP_TO=" + to, "HOLON_BACKUP_EVERY=100ms"})
		s.load.start()
		s.awaitCatchUp()
		s.checkTargetOutage(func() { disk.fillUntil(0) }, disk.remove, "the disk is full")
		s.checkTargetOutage(func() { require.NoError(t, os.Rename(to, to+"-away")) }, func() { require.NoError(t, os.Rename(to+"-away", to)) }, "mount its disk")
		s.loseDiskAndRestore()
	})
}

// TestBackupServerCrashes checks that the continuous backup catches up after a real S3 server is killed and restarted.
func TestBackupServerCrashes(t *testing.T) {
	testenv.LongProof(t)
	t.Parallel()
	server := targettest.StartServer(t)
	s := startBackupFixture(t, bucketEnv(server.NewBucket(t)))
	s.load.start()
	s.awaitCatchUp()
	s.checkTargetOutage(server.Kill, func() { server.Restart(t) }, "no S3 response from 127.0.0.1")
	s.loseDiskAndRestore()
}

// checkTargetOutage calls fail, and waits for a reported lag, for the fault text if there is one, and for more orders. Then it calls
// mend and waits until the backup has caught up.
func (s *backupFixture) checkTargetOutage(fail, mend func(), fault string) {
	s.t.Helper()
	fail()
	s.awaitBackup("the outage is not reported", func(b *admin.ContinuousBackup) bool { return b.LagSeconds > 0.4 && (fault == "" || b.Fault != "") })
	if fault != "" {
		require.Contains(s.t, runCLI(s.t, exit.OK, s.dir, "describe"), fault)
		s.node.AwaitOutput(fault)
	}
	s.load.awaitOrders(20)
	lag := s.node.backupStatus().Lag()
	mend()
	s.awaitCatchUp()
	s.t.Logf("orders went on with a lag of %s (%q), and the backup has caught up", lag, fault)
}

// backupFixture is a node with a continuous backup, and an order load.
type backupFixture struct {
	t    *testing.T
	dir  string
	env  []string
	node *process
	load *orderLoad
}

func startBackupFixture(t *testing.T, env []string) *backupFixture {
	t.Helper()
	s := &backupFixture{t: t, dir: t.TempDir() + "/data", env: env}
	s.node = startWithEnv(t, env, s.dir)
	options := loadOptions{mix: []customerVisit{orderWithoutKey}, perSecond: 100, signUps: 2}
	if testenv.Proving() {
		options.perSecond = 1600
	}
	s.load = newLoad(t, options, s.node.URL)
	return s
}

// start runs the node again.
func (s *backupFixture) start() {
	s.t.Helper()
	s.node = startWithEnv(s.t, s.env, s.dir)
	s.load.setGateway(s.node.URL)
}

func (s *backupFixture) awaitBackup(otherwise string, right func(*admin.ContinuousBackup) bool) {
	s.t.Helper()
	require.Eventually(s.t, func() bool { return right(s.node.backupStatus()) }, 2*time.Minute, 20*time.Millisecond, "%s: %s", otherwise, s.node)
}

// awaitCatchUp waits until the node reports that the backup has some orders that were placed after the call.
func (s *backupFixture) awaitCatchUp() {
	s.t.Helper()
	s.load.awaitOrders(10)
	since := time.Now()
	s.awaitBackup("the backup does not catch up", func(b *admin.ContinuousBackup) bool {
		return len(b.UnsavedModules) == 0 && b.Fault == "" && b.Lag() < time.Since(since)-10*time.Millisecond
	})
}

// loseDiskAndRestore reads the lag, kills the node, destroys its data dir, restores it and starts the node again. The restore must
// have each order that was acknowledged before the lag began, and all modules at one instant.
func (s *backupFixture) loseDiskAndRestore() {
	t := s.t
	t.Helper()
	asked := time.Now()
	shown := s.node.backupStatus()
	killing := timed(s.node.Kill)
	s.load.stop()
	s.load.requireNone("failures before the kill", func(r loadResponse) bool { return r.failed() && r.ended.Before(killing.began) })
	require.Empty(t, shown.UnsavedModules)
	require.NoError(t, os.RemoveAll(s.dir))

	output := runWithEnv(t, s.env, "restore", "--original-is-gone", "-o", "json", "--config", "none", "--data-dir", s.dir)
	require.NotContains(t, output, "subscribers_ahead", "user has handled an event that order does not have")
	s.start()
	t.Logf("lag shown %s, killed %s later", shown.Lag(), killing.ended.Sub(asked).Round(time.Millisecond))
	s.load.requireExactAfter(restoreLoss{backup: period{asked.Add(-shown.Lag()), killing.ended}, stop: killing}, s.node)
}
