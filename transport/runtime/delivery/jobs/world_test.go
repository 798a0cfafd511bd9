package jobs

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"holon/transport/runtime/delivery/model"
	"holon/transport/status"
)

// world simulates everything around transition and Decide for TestModel: a relay with its log, the subscriber's nodes, and their database.
//
// It makes one assumption about time. While a delivery waits for its next round, the jobs that still belong to the last round end, unless
// they ignore their time limit. A queued job is abandoned within seconds, so only a very short retry delay breaks this.
type world struct {
	oracle
	rng *rand.Rand
	// history is nil, except when a world that has failed runs again.
	history *strings.Builder
	// actions counts what transition has chosen, over all worlds.
	actions map[actionKind]int

	facts facts
	// faults are those that this world suffers. finalOutcome is how each run ends once the faults have ended.
	faults       []func()
	hasFaults    bool
	writesFail   bool
	finalOutcome outcome

	delivery delivery
	// requests are the deliveries that wait on a node.
	requests []*request
	nodes    []*node
	claim    *claimRow
	lastID   int
}

// delivery is the row in the publisher's log.
type delivery struct {
	state           model.State
	attempts, round int
	isWaiting       bool
	// wasAwaited is true once a job of this round has stored its failure while a request waited.
	wasAwaited bool
}

func (d delivery) isOpen() bool { return d.state == model.Waiting || d.state == model.Retrying }
func (d delivery) isDue() bool  { return d.isOpen() && !d.isWaiting }

// request is one sending of the event. isLost is true if its response will not reach the relay.
type request struct {
	job    *simulatedJob
	isLost bool
}

type node struct {
	// holder changes when the node restarts. job is nil, or the job in the runner's map.
	holder int
	job    *simulatedJob
	// mustDelete is true while a deletion of the claim waits for the node's next write.
	mustDelete bool
}

type simulatedJob struct {
	node  *node
	state state
	// step is what the job must do next. result is set between performing that step and reporting it.
	step   action
	result *input
	// cause is the error with which the job's context or its wait for a slot has ended.
	cause error

	isRunning, tookSlot, hasFinished bool
	beganAfterCommit, hasLostLease   bool
	ignoresTimeLimit                 bool
}

// claimRow is the row of the table holon_claims.
type claimRow struct {
	holder, crashes   int
	isLive, isRunning bool
	failure           string
}

type outcome int

const (
	succeeds outcome = iota
	fails
	failsForGood
	killsProcess
	pauses
	isUnavailable
	outcomes
)

var errDatabase = status.New(status.Unavailable, "", "the database is down")

func newWorld(seed uint64, actions map[actionKind]int) *world {
	rng := rand.New(rand.NewPCG(seed, 0))
	w := &world{rng: rng, actions: actions, delivery: delivery{state: model.Waiting}}
	w.recorded = make(map[string]bool)
	w.nodesPanic = w.oneIn(2)
	w.writesFail = w.oneIn(5)
	w.finalOutcome = outcome(rng.IntN(int(killsProcess) + 1))
	w.facts = facts{isLimited: true, hasPrepareFunc: true, nodeHasCrashed: w.nodesPanic}
	w.nodes = []*node{{holder: w.newID()}, {holder: w.newID()}}
	if w.oneIn(6) { // the subscriber gets batches, on one node and without rounds
		w.nodes = w.nodes[:1]
		w.facts.isLimited = false
		w.facts.hasPrepareFunc = w.oneIn(2)
	}
	if !w.facts.needsClaim() { // nothing counts its crashes
		w.finalOutcome = succeeds
	}
	for _, fault := range []func(){w.loseResponse, w.loseResponse, w.killAnyNode, w.freezeHolder, w.cancel, w.retry, w.changeOtherDelivery, w.overrun} {
		if w.oneIn(2) {
			w.faults = append(w.faults, fault)
		}
	}
	return w
}

func (w *world) oneIn(n int) bool { return w.rng.IntN(n) == 0 }

func (w *world) newID() int {
	w.lastID++
	return w.lastID
}

// These names make the history readable.
var (
	inputNames  = strings.Fields("deliveryArrived waitEnded stepEnded claimRenewed abandonCheckDue retentionEnded")
	actionNames = strings.Fields(`nothing respond interrupt abandon finish start checkReceipt awaitSlot takeClaim replaceClaim retakeClaim
		awaitShortTurn awaitTurn runWork confirmReceipt releaseClaim storeFailure markFetched deleteClaim deleteClaimLater`)
)

func (w *world) logf(format string, args ...any) {
	if w.history != nil {
		fmt.Fprintf(w.history, format+"\n", args...)
	}
}

// run lets things happen in a random order, first with faults, and then without until nothing is left to do.
func (w *world) run() {
	const stepsWithFaults, maxSteps = 150, 5000
	for i := 0; w.violation == nil; i++ {
		w.hasFaults = i < stepsWithFaults
		possible := w.possibleEvents()
		if w.hasFaults && len(w.faults) > 0 && (len(possible) == 0 || w.oneIn(6)) {
			possible = w.faults
		}
		if len(possible) == 0 {
			break
		}
		possible[w.rng.IntN(len(possible))]()
		w.check(i < maxSteps, "9: the job does not end")
	}
	w.check(!w.delivery.isOpen(), "9: the delivery is stuck")
	for _, n := range w.nodes {
		w.check(n.job == nil, "9: a node keeps a job for ever")
	}
}

// possibleEvents returns what can happen next without a fault.
func (w *world) possibleEvents() (events []func()) {
	isAwaited := slices.ContainsFunc(w.requests, func(r *request) bool { return !r.isLost })
	if w.delivery.isDue() && !isAwaited {
		events = append(events, w.send)
	}
	if w.delivery.isWaiting && w.lastRoundHasEnded() {
		events = append(events, func() { w.delivery.isWaiting = false })
	}
	for _, r := range w.requests {
		events = append(events, func() { w.endWait(r, nil) })
	}
	if w.claim != nil && w.claim.isLive && w.jobOfHolder() == nil {
		events = append(events, w.expireLease)
	}
	for _, n := range w.nodes {
		if n.mustDelete {
			events = append(events, func() { w.flushDeletion(n) })
		}
		if n.job != nil {
			events = append(events, w.possibleEventsOf(n.job)...)
		}
	}
	return events
}

func (w *world) possibleEventsOf(j *simulatedJob) []func() {
	proceed := func() { w.proceed(j) }
	switch {
	case j.hasFinished:
		return []func(){func() {
			w.loseMemory()
			w.apply(j, input{kind: retentionEnded})
		}}
	case j.result != nil:
		return []func(){proceed, proceed}
	case j.step.kind == awaitSlot && w.hasFaults:
		return []func(){proceed, func() { w.apply(j, input{kind: abandonCheckDue}) }}
	case j.isRunning && w.facts.needsClaim(), j.step.kind == awaitTurn, j.step.kind == awaitShortTurn:
		return []func(){proceed, func() { w.renew(j) }}
	default:
		return []func(){proceed, proceed}
	}
}

func (w *world) lastRoundHasEnded() bool {
	return !slices.ContainsFunc(w.nodes, func(n *node) bool { return n.job != nil && !n.job.hasFinished && !n.job.ignoresTimeLimit })
}

func (w *world) isAwaited(j *simulatedJob) bool {
	return slices.ContainsFunc(w.requests, func(r *request) bool { return r.job == j })
}

// The runner.

func (w *world) apply(j *simulatedJob, in input) action {
	var next action
	j.state, next = transition(j.state, in)
	w.actions[next.kind]++
	w.logf("holder %d: %s (%v) -> %s (%v)", j.node.holder, inputNames[in.kind], in.err, actionNames[next.kind], next.err)
	switch next.kind {
	case nothing, respond:
	case interrupt:
		j.cause = next.err
	case abandon:
		w.check(!w.isAwaited(j), "9: an awaited job is abandoned")
		j.cause = errQueued
	case finish:
		w.check(j.tookSlot == j.state.hasSlot, "9: the job does not free its slot")
		j.hasFinished = true
	default:
		j.step = next
	}
	if j.state.phase == ended && j.node.job == j {
		j.node.job = nil
	}
	return next
}

// proceed performs a job's step, or reports its result. Anything can happen in between.
func (w *world) proceed(j *simulatedJob) {
	switch {
	case j.result != nil:
		result := *j.result
		result.kind = stepEnded
		j.result = nil
		if j.step.kind == storeFailure && w.isAwaited(j) {
			w.delivery.wasAwaited = true
		}
		w.apply(j, result)
	case j.step.kind == runWork && !j.isRunning:
		w.startRun(j)
	default:
		result := w.perform(j)
		j.result = &result
	}
}

func (w *world) perform(j *simulatedJob) input {
	switch j.step.kind {
	case start:
		return input{isFull: w.facts.isLimited && w.oneIn(3)}
	case checkReceipt:
		return input{isHandled: w.isCommitted}
	case awaitSlot:
		j.tookSlot = j.cause == nil
		return input{err: j.cause}
	case awaitTurn, awaitShortTurn:
		return input{err: j.cause}
	case runWork:
		return w.endRun(j)
	case confirmReceipt:
		w.check(w.isCommitted, "1: the job is skipped without a receipt")
		return input{}
	case deleteClaimLater:
		j.node.mustDelete = true
		return input{}
	default:
		return w.performWrite(j)
	}
}

func (w *world) startRun(j *simulatedJob) {
	w.logf("holder %d: runs", j.node.holder)
	var others []*simulatedJob
	for _, n := range w.nodes {
		if n.job != nil && n.job.isRunning {
			others = append(others, n.job)
		}
	}
	w.onRun(j, others, w.delivery)
	j.isRunning = true
}

func (w *world) endRun(j *simulatedJob) input {
	j.isRunning = false
	result := w.finalOutcome
	if w.hasFaults {
		result = outcome(w.rng.IntN(int(outcomes)))
	}
	if result == killsProcess && !w.hasFaults {
		w.killedRuns++
	}
	var err error
	id := strconv.Itoa(w.newID())
	switch {
	case result == killsProcess:
		w.kill(j.node)
		return input{}
	case result == succeeds:
		ran := !w.isCommitted // the receipt's transaction decides
		w.isCommitted = true
		return input{ran: ran}
	case j.cause != nil:
		return input{err: j.cause}
	case result == isUnavailable:
		return input{err: ErrStopping}
	case result == fails:
		err = errors.New("failed " + id)
	case result == failsForGood:
		err = fmt.Errorf("permanent %s: %w", id, model.ErrPermanent)
	default:
		err = model.NewRateLimitError("paused "+id, model.RateLimit{Pause: requestedPause})
	}
	w.unrecorded = err.Error()
	return input{err: err}
}

func (w *world) renew(j *simulatedJob) {
	claim := w.upsert(j.node, claimRow{isLive: true, isRunning: j.isRunning})
	mustStop := w.claim.holder != j.node.holder || w.claim.failure != ""
	next := w.apply(j, input{kind: claimRenewed, claim: claim})
	w.check((next.kind == interrupt) == mustStop, "7: the renewal leads to %s", actionNames[next.kind])
}

// The database. Its rules are those of upsertClaimsSQL in package eventlog, whose own tests cover the SQL.

func (w *world) performWrite(j *simulatedJob) input {
	if w.hasFaults && w.writesFail && w.oneIn(6) {
		w.logf("holder %d: the write fails", j.node.holder)
		w.mayLoseFailure = true
		w.mayRepeatFailure = true
		return input{err: errDatabase}
	}
	kind := j.step.kind
	if kind == replaceClaim || kind == markFetched || kind == deleteClaim {
		j.node.mustDelete = true
	}
	switch kind {
	case deleteClaim:
		w.flushDeletion(j.node)
		return input{}
	case releaseClaim:
		return input{claim: w.upsert(j.node, claimRow{})}
	case storeFailure, markFetched:
		return input{claim: w.upsert(j.node, claimRow{failure: j.step.failure.Encode()})}
	default:
		return input{claim: w.upsert(j.node, claimRow{isLive: true, isRunning: true})}
	}
}

func (w *world) flushDeletion(n *node) {
	if n.mustDelete && w.claim != nil && w.claim.holder == n.holder {
		w.claim = nil
	}
	n.mustDelete = false
}

func (w *world) upsert(n *node, row claimRow) claimStatus {
	w.flushDeletion(n)
	row.holder = n.holder
	if old := w.claim; old != nil {
		isTakeover := old.holder != n.holder
		if isTakeover && old.isLive {
			return claimStatus{isHandled: w.isCommitted}
		}
		row.crashes = old.crashes
		if isTakeover && old.isRunning {
			row.crashes++
		}
		row.isRunning = row.isRunning && !isTakeover
		if old.failure != "" {
			row.failure = old.failure
		}
	}
	w.claim = &row
	w.logf("claim: %+v", row)
	var written model.Claim
	written.Result.Held = true
	written.Result.Handled = w.isCommitted
	written.Result.Running = row.isRunning
	written.Result.Crashes = row.crashes
	written.Result.Failure = row.failure
	return statusOf(&written)
}

// jobOfHolder returns the job that keeps the claim alive, or nil.
func (w *world) jobOfHolder() *simulatedJob {
	for _, n := range w.nodes {
		if n.holder == w.claim.holder && n.job != nil && !n.job.hasFinished {
			return n.job
		}
	}
	return nil
}

func (w *world) expireLease() {
	w.logf("the lease expires")
	w.claim.isLive = false
	if w.claim.isRunning {
		w.crashes++
	}
}

// The relay.

func (w *world) send() {
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	in := input{kind: deliveryArrived, facts: w.facts}
	if w.facts.isLimited {
		in.facts.round = strconv.Itoa(w.delivery.round)
		in.noWait = w.oneIn(4)
		in.isFull = w.oneIn(3)
	}
	j := n.job
	if j == nil {
		j = &simulatedJob{node: n, beganAfterCommit: w.isCommitted}
	}
	if next := w.apply(j, in); next.kind == respond {
		w.receive(next.err)
		return
	}
	n.job = j
	w.requests = append(w.requests, &request{job: j})
}

func (w *world) endWait(r *request, overrun error) {
	w.requests = slices.DeleteFunc(w.requests, func(other *request) bool { return other == r })
	next := w.apply(r.job, input{kind: waitEnded, overrun: overrun})
	w.check(next.kind == respond, "9: a delivery gets no response")
	if !r.isLost {
		w.receive(next.err)
	}
}

func (w *world) receive(err error) {
	w.logf("relay: receives %v in round %d", err, w.delivery.round)
	if err == nil {
		w.check(w.isCommitted, "1: the delivery is finished without an effect")
		w.delivery.state = model.Delivered
		return
	}
	failure := model.FailureOf(FailureFor(err).Err())
	d := Decide(failure, w.delivery.attempts, retryDelays)
	w.onDecision(failure.Reason, d)
	w.delivery.attempts = d.FailedAttempts
	switch d.Fate {
	case Park:
		w.delivery.state = model.Parked
	case Retry, Pause:
		w.delivery.state = model.Retrying
		w.delivery.isWaiting = true
		w.delivery.wasAwaited = false
		w.delivery.round++
	default:
	}
}

// The faults, and the operator.

// loseMemory is called for a fault that harms only a subscriber without rounds, whose fetched failure is in no claim.
func (w *world) loseMemory() { w.mayLoseFailure = w.mayLoseFailure || !w.facts.isLimited }

// loseResponse also stands for a relay that stops before it has saved a response.
func (w *world) loseResponse() {
	w.logf("the response will be lost")
	for _, r := range w.requests {
		r.isLost = true
	}
	w.loseMemory()
}

func (w *world) killAnyNode() { w.kill(w.nodes[w.rng.IntN(len(w.nodes))]) }

func (w *world) kill(n *node) {
	w.logf("holder %d is killed", n.holder)
	w.loseMemory()
	if w.claim == nil || w.claim.failure == "" {
		w.unrecorded = "" // the failure dies with the node
	}
	w.requests = slices.DeleteFunc(w.requests, func(r *request) bool { return r.job.node == n })
	*n = node{holder: w.newID()}
}

// freezeHolder lets the lease of a living node expire. That node's job runs on.
func (w *world) freezeHolder() {
	if w.claim == nil || !w.claim.isLive {
		return
	}
	if j := w.jobOfHolder(); j != nil {
		j.hasLostLease = true
		w.mayRepeatFailure = true
		w.mayLoseFailure = true
	}
	w.expireLease()
}

// overrun ends a wait while the job ignores its time limit. Each such response is a failure, and the job's own result may be lost.
func (w *world) overrun() {
	for _, r := range w.requests {
		if r.job.isRunning {
			r.job.ignoresTimeLimit = true
			w.mayLoseFailure = true
			w.endWait(r, fmt.Errorf("failed %d by an overrun", w.newID()))
			return
		}
	}
}

func (w *world) cancel() {
	if w.claim != nil && w.claim.isRunning {
		w.logf("the operator cancels")
		if j := w.jobOfHolder(); j != nil && j.isRunning {
			w.isCanceled = true
		}
		failure := model.NewFailure(model.VerdictPermanent, fmt.Sprint("canceled ", w.newID()), 0)
		w.claim.failure = model.StoredFailure{Failure: failure}.Encode()
	}
}

func (w *world) retry() {
	if w.delivery.state == model.Parked {
		w.logf("the operator retries")
		w.delivery = delivery{state: model.Waiting, round: w.delivery.round + 1, isWaiting: true}
		w.failures = 0
	}
}

// changeOtherDelivery is an operator's command for another event, which also begins a new round. It loses a failure that was fetched in vain.
func (w *world) changeOtherDelivery() {
	if len(w.requests) == 0 && w.lastRoundHasEnded() {
		w.logf("the operator changes another delivery")
		w.delivery.round++
		w.mayLoseFailure = w.mayLoseFailure || w.delivery.wasAwaited
	}
}
