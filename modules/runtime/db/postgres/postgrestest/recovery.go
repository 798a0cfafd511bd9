package postgrestest

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/pgserver"
)

// StartWithArchive starts a server that archives its WAL, for this test alone, and takes a base backup.
func StartWithArchive(t testing.TB) *Server {
	t.Helper()
	s := Start(t, "archive_mode=on", "archive_command=mkdir -p ../archive && cp %p ../archive/%f", "hot_standby=off")
	s.run(t, filepath.Join(s.process.BinDir, "pg_basebackup"), "-d", s.URL(), "-D", "base", "--checkpoint=fast", "--no-sync")
	return s
}

// URL returns the address of the server's database postgres.
func (s *Server) URL() string { return s.process.URL("postgres") }

// MarkRecoveryTarget marks the point in time to which Recover returns.
func (s *Server) MarkRecoveryTarget(t testing.TB) {
	t.Helper()
	require.NoError(t, s.process.Exec(`SELECT pg_create_restore_point('target')`))
	require.NoError(t, s.process.Exec(`SELECT pg_switch_wal()`))
}

// Recover crashes a server from [StartWithArchive], and makes a point-in-time recovery on the same port. It can be called once.
func (s *Server) Recover(t testing.TB) {
	t.Helper()
	require.NoError(t, s.Kill())
	s.run(t, "sh", "-ec", `mkdir -p archive
		cp data/pg_wal/0* archive # the archiver may lag behind
		rm -r data
		mv base data
		touch data/recovery.signal
		cat >> data/postgresql.auto.conf <<-END
			restore_command = 'cp ../archive/%f %p'
			recovery_target_name = 'target'
			recovery_target_action = 'promote'
		END`)
	require.NoError(t, s.Run())
}

// run runs a program in the server's folder, as the server's user.
func (s *Server) run(t testing.TB, program string, args ...string) {
	t.Helper()
	out, err := pgserver.Command(s.process.Dir(), program, args...).CombinedOutput()
	require.NoError(t, err, "%s", out)
}
