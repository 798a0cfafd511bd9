package pgdriver

import (
	"slices"
	"strings"
	"sync/atomic"
)

// sessionState tracks what the statements of one caller may have changed in a server session. It supplies the statements that keep
// those changes away from holon's own SQL, and from the next caller.
type sessionState struct {
	effects effects
	scans   scanSwitch
	// modulePath is the search path of the module that uses the connection.
	modulePath string
	// hasOwnTimeout is true while a statement runs under a statement_timeout that its caller has set.
	hasOwnTimeout atomic.Bool
}

var (
	// enterOwnSettings saves the caller's role and search path, and sets the module's. leaveOwnSettings restores the caller's, which
	// deferred triggers still need at the commit.
	enterOwnSettings = newInternalStatement(`SELECT set_config('holon.role', current_setting('role'), true),
		set_config('holon.search_path', current_setting('search_path'), true), set_config('role', NULL, true), set_config('search_path', $1, true)`)
	leaveOwnSettings = newInternalStatement(`SELECT set_config('role', current_setting('holon.role'), true),
		set_config('search_path', current_setting('holon.search_path'), true)`)
	searchTempTablesFirst = newInternalStatement(`SELECT set_config('search_path', replace(current_setting('search_path'), '` + tempTablesLast + `', ''), true)`)
	// cleanSession does what DISCARD ALL does, but keeps the prepared statements and their plans.
	cleanSession = []*statement{
		newInternalStatement("CLOSE ALL"), newInternalStatement("RESET SESSION AUTHORIZATION"), newInternalStatement("RESET ROLE"), resetAll,
		newInternalStatement("UNLISTEN *"), releaseSessionLocks, newInternalStatement("DISCARD TEMP"),
	}
	deallocateAll       = newInternalStatement("DEALLOCATE ALL")
	releaseSessionLocks = newInternalStatement("SELECT pg_advisory_unlock_all()")
	// lockUntilCommit takes each of the session's advisory locks for the transaction too.
	lockUntilCommit = newInternalStatement(`SELECT CASE objsubid || mode
		WHEN '1ShareLock' THEN pg_advisory_xact_lock_shared(key) WHEN '1ExclusiveLock' THEN pg_advisory_xact_lock(key)
		WHEN '2ShareLock' THEN pg_advisory_xact_lock_shared(classid::int, objid::int) ELSE pg_advisory_xact_lock(classid::int, objid::int) END
		FROM pg_locks, CAST(classid::bigint << 32 | objid::bigint AS bigint) AS key WHERE locktype = 'advisory' AND pid = pg_backend_pid()`)
)

func (s *sessionState) isChanged() bool { return s.effects&changesSession != 0 }

// forgetTransaction is called between two transactions, and forgets the changes that have ended with the first.
func (s *sessionState) forgetTransaction() {
	s.scans = scanSwitch{}
	if !s.isChanged() {
		s.effects = 0
	}
}

// useOwnTimeout lifts the pool's limit on the wait for the next response, if the caller has set statement_timeout.
func (s *sessionState) useOwnTimeout() { s.hasOwnTimeout.Store(s.effects&changesTimeout != 0) }

// add records the effects of a module's statement that is about to run, and returns the statements that must precede it.
func (s *sessionState) add(e effects) []*pipelineStep {
	s.effects |= e
	s.useOwnTimeout()
	if e&(createsTempTable|runsUnseenCode) != 0 && strings.HasSuffix(s.modulePath, tempTablesLast) {
		return []*pipelineStep{newStep(searchTempTablesFirst)}
	}
	return nil
}

// track records the effects of a round trip's statements, and returns those statements together with the ones that they need.
func (s *sessionState) track(c *conn, steps []*pipelineStep) []*pipelineStep {
	s.hasOwnTimeout.Store(false)
	all := make([]*pipelineStep, 0, len(steps))
	for _, st := range steps {
		switch {
		case st.kind == kindBegin:
			s.forgetTransaction()
		case st.kind == kindOther && !st.allowsScans:
			s.scans.forget()
		case st.isOwn || st.catalog != nil:
			all = append(all, s.scans.set(c, st.allowsScans)...)
		}
		switch {
		case st.isOwn && s.effects&changesState != 0:
			all = append(all, newStep(enterOwnSettings, s.modulePath+tempTablesLast), st, newStep(leaveOwnSettings))
		case st.catalog != nil || st.effects != 0:
			all = append(append(all, s.add(st.effects)...), st)
		default:
			all = append(all, st)
		}
	}
	return all
}

// withCleanup extends steps, which end a transaction, by the statements that undo all changes and then apply initialSettings.
func (s *sessionState) withCleanup(steps []*pipelineStep, initialSettings string) []*pipelineStep {
	// After a failed COMMIT the server skips the cleanup, and a pooler passes the session on. That rollback would keep a session's locks.
	if last := len(steps) - 1; s.effects&takesSessionLock != 0 && steps[last].statement == commitCommand {
		steps = slices.Insert(steps, last, newStep(lockUntilCommit), newStep(releaseSessionLocks))
	}
	for _, st := range cleanSession {
		steps = append(steps, newStep(st))
	}
	steps = append(steps, newStep(applySettings, initialSettings, "false"))
	if s.effects&preparesStatement != 0 {
		steps = append(steps, newStep(deallocateAll))
	}
	return steps
}
