package pgdriver

// identityTracker gives the statements of one connection their identities; see [Tenancy].
//
// Deferred triggers run with the COMMIT, so that gets the identity of the transaction's writes. If those have several, it gets no tenant,
// and a trigger that touches a protected table fails. Writes that only share their commit are then repeated, each by itself.
type identityTracker struct {
	// current is the identity that the open transaction is known to have. writer is that of its statements that may have written.
	current, writer identity
}

// track returns the statements of a round trip, together with those that apply their identities.
func (t *identityTracker) track(steps []*pipelineStep) []*pipelineStep {
	var all []*pipelineStep // nil for a module without tenants
	hasApplied := false
	for i, st := range steps {
		kind := st.kind
		if st.statement == commitCommand && t.writer != t.current {
			st.identity = t.writer
			kind = kindSelect // a query may precede it
		}
		if st.identity.isSet() && (!hasApplied || st.identity != t.current) {
			if all == nil {
				all = append(make([]*pipelineStep, 0, 2*len(steps)), steps[:i]...)
			}
			all = append(all, st.identity.steps(kind)...)
			t.current = st.identity
			hasApplied = true
		}
		if all != nil {
			all = append(all, st)
		}
		t.note(st)
	}
	if all == nil {
		return steps
	}
	return all
}

// note records what a statement does to the transaction.
func (t *identityTracker) note(st *pipelineStep) {
	switch {
	case st.kind == kindBegin, st.endsTransaction():
		*t = identityTracker{}
	case st.describeOnly:
	case st.kind == kindOther, st.effects&changesState != 0:
		t.noteUnknownStatement(st.identity)
	case st.kind != kindSelect, st.effects&hasSideEffects != 0:
		t.noteWrite(st.identity)
	}
}

// noteUnknownStatement records a statement that may write, and may change the settings, as a rollback to a savepoint does.
func (t *identityTracker) noteUnknownStatement(id identity) {
	t.noteWrite(id)
	t.current = identity{}
}

func (t *identityTracker) noteWrite(id identity) {
	switch {
	case !id.isSet():
	case !t.writer.isSet():
		t.writer = id
	case t.writer != id:
		t.writer = identity{name: id.name, roles: id.roles, isMixed: true}
	}
}
