package pgdriver

import (
	"cmp"
	"context"
	"fmt"
	"time"
)

// selectOtherClient describes a session that may use the schema $1, and has been active since $2 seconds before this transaction began. The
// server hides the activity of other roles, so their sessions count while they exist. No Go program calls itself psql or pg_dump, and
// holon-ignore is the name by which an operator exempts a client.
var selectOtherClient = newInternalStatement(`SELECT format('process %s of role %s, application %L', pid, usesysid::regrole, application_name)
	FROM pg_stat_get_activity(NULL) WHERE datid = (SELECT oid FROM pg_database WHERE datname = current_database())
		AND application_name !~ '^(holon |holon-ignore|psql$|pg_dump$)' AND has_schema_privilege(usesysid, $1::text, 'USAGE')
		AND (state_change < now() - make_interval(secs => $2::float8)) IS NOT TRUE LIMIT 1`)

// SeesOtherClients reports whether [FindOtherClient] works in the transaction that s has begun. Behind a pooler it does not, because clients
// take turns on the server's sessions.
func SeesOtherClients(s *Session) bool { return s.conn != nil && !s.conn.behindPooler }

// FindOtherClient describes a connected client, other than holon, that may have read the schema of s during the transaction or within
// margin before it. It returns "" if there is none.
func FindOtherClient(ctx context.Context, s *Session, margin time.Duration) (client string, err error) {
	st := newStep(selectOtherClient, s.sessionConfig.Schema, fmt.Sprint(margin.Seconds()))
	st.onRow = func(scan func(...any) error) error { return scan(&client) }
	err = s.execute(ctx, st, newStep(clearActivitySnapshot))
	return client, cmp.Or(err, st.rowErr)
}

// clearActivitySnapshot keeps the server from showing the same activity for the rest of the transaction.
var clearActivitySnapshot = newInternalStatement("SELECT pg_stat_clear_snapshot()")
