package jobs

import (
	"errors"
	"fmt"

	"holon/transport/runtime/delivery/model"
)

// phase is how far a job has got on one node. A job passes through the phases in this order, and skips those that it does not need.
// In each phase from starting to deleting, the job's goroutine performs one step.
type phase uint8

const (
	// absent means that the node has no job for the event.
	absent phase = iota
	starting
	// checkingReceipt looks whether the event was handled already, so that a duplicate does not wait for a slot.
	checkingReceipt
	// awaitingSlot waits until the subscriber's concurrency limit lets the job start.
	awaitingSlot
	// claiming takes the job's claim, which keeps other nodes from running the job.
	claiming
	// awaitingTurn waits for other jobs that are suspected of killing the process.
	awaitingTurn
	// restarting records that a job runs, after its claim was taken over from another holder.
	restarting
	running
	// releasing ends the lease of a job that has not succeeded, and stores its failure in the claim.
	releasing
	// handingOver marks the stored failure as fetched, because a delivery waits for it.
	handingOver
	// deleting deletes the claim.
	deleting
	// retained means that the job has ended with an error that only this node's memory has. It waits for the next delivery.
	retained
	// ended means that the job has its result, and that the next delivery starts a new job.
	ended
)

// state is all that a node knows about one job.
type state struct {
	phase phase
	facts
	// waiters counts the deliveries that wait for the result. wasPolled is true if one has waited since the last abandonCheckDue.
	waiters   int
	wasPolled bool
	hasSlot   bool
	hasClaim  bool
	// crashes counts how often in a row a process has died during the job.
	crashes int
	// hasOverrun is true once a delivery was told that the job ignores its time limit. The relay has counted that as a failure.
	hasOverrun bool
	// ran and err are the job's result. failureIsStored is true if the claim has err.
	ran             bool
	err             error
	failureIsStored bool
}

// facts do not change during a job. They come from the delivery that starts it.
type facts struct {
	// round is the delivery's model.AttrRound. It is empty for a subscriber that gets batches, and from an early release.
	round string
	// isLimited is true if the subscriber has a concurrency limit.
	isLimited      bool
	hasPrepareFunc bool
	// nodeHasCrashed is true if the node's last run has ended with a panic.
	nodeHasCrashed bool
}

// needsClaim is false for an event that is a job only because of middleware.
func (f facts) needsClaim() bool { return f.hasPrepareFunc || f.isLimited }

// input is something that happens to a job. The comment of each inputKind names the fields that it sets.
type input struct {
	kind      inputKind
	facts     facts
	noWait    bool
	isFull    bool
	isHandled bool
	ran       bool
	claim     claimStatus
	overrun   error
	err       error
}

type inputKind uint8

const (
	// deliveryArrived sets facts and noWait. isFull is true if the subscriber has no free slot.
	deliveryArrived inputKind = iota
	// waitEnded means that a delivery must respond. overrun and err are the errors of Work.ErrorIfOverrun and Work.ErrorIfStuck.
	waitEnded
	// stepEnded has the result of the last step: err, and one of isFull, isHandled, claim and ran.
	stepEnded
	// claimRenewed sets claim.
	claimRenewed
	// abandonCheckDue comes every abandonCheckInterval while the job waits for a slot.
	abandonCheckDue
	// retentionEnded comes errorRetention after a job has become retained.
	retentionEnded
)

// claimStatus is what the database says about a claim after a write.
type claimStatus struct {
	// isHeld is false if another node has the claim. isHandled is true if the event has a receipt.
	isHeld, isHandled bool
	// isRunning is false after the claim was taken over from another holder. If that holder was running the job, the write has added
	// one to crashes.
	isRunning bool
	crashes   int
	// failure is that of an earlier run, or an operator's cancellation.
	hasFailure bool
	failure    model.StoredFailure
}

// refusal returns why the job must not run on this node, or nil.
func (c claimStatus) refusal() error {
	switch {
	case !c.isHeld:
		return ErrRunning
	case c.hasFailure:
		return c.failure.Err()
	default:
		return nil
	}
}

// action is what the runner must do after a transition. The comment of each actionKind names the fields that it uses.
type action struct {
	kind    actionKind
	ran     bool
	err     error
	failure model.StoredFailure
	crashes int
}

type actionKind uint8

const (
	nothing actionKind = iota
	// respond answers a delivery with ran and err.
	respond
	// interrupt cancels the job's context with err. abandon ends its wait for a slot.
	interrupt
	abandon
	// finish frees the job's slot and turn, and wakes the waiting deliveries.
	finish

	// The remaining actions are steps. Each leads to the input stepEnded.

	// start starts the job's goroutine.
	start
	checkReceipt
	awaitSlot
	// takeClaim writes the claim, with a lease and as running. replaceClaim deletes it first. retakeClaim also logs any crashes.
	takeClaim
	replaceClaim
	retakeClaim
	// awaitShortTurn waits for a turn that lasts for at most shortTurn, and awaitTurn for one that lasts for the whole job.
	awaitShortTurn
	awaitTurn
	// runWork runs the module's code. confirmReceipt skips that code, for an event that was handled already.
	runWork
	confirmReceipt
	// releaseClaim ends the lease. storeFailure also stores failure, unless the claim has one already. markFetched replaces the one it has.
	releaseClaim
	storeFailure
	markFetched
	// deleteClaimLater does not wait for the write.
	deleteClaim
	deleteClaimLater
)

// A job can kill its process, by a panic in a goroutine or by using up the memory. Each job that was running then finds a crash counted in
// its claim. One crash is usually a kill or a lost machine, and changes nothing. After more crashes these jobs are suspects, which take
// turns, so that the next crash counts against one of them only.
const (
	// These limits apply if the node's last run has ended with a panic. The first turn is short, because long jobs would otherwise wait for
	// days. After one more crash, a turn lasts for the whole job.
	crashesUntilTurns  = 2
	crashesUntilParked = 4
	// Otherwise the cause may be kill -9, after which turns would only make innocent jobs miss their deadlines. But a lack of memory looks
	// the same, so there are limits too.
	killsUntilTurns  = 5
	killsUntilParked = 10
)

// transition makes every decision about a job on the subscriber's node. It is pure: the runner performs the action, and reports the result
// as another input. A job's error then goes to the relay, where [Decide] pauses, retries or parks the job.
func transition(s state, in input) (state, action) {
	switch in.kind {
	case deliveryArrived:
		return onDelivery(s, in)
	case waitEnded:
		return onWaitEnded(s, in)
	case claimRenewed:
		return onRenewal(s, in.claim)
	case abandonCheckDue:
		return onAbandonCheck(s)
	case retentionEnded:
		s.phase = ended
		return s, action{}
	default:
		return onStepEnded(s, in)
	}
}

// onDelivery lets a delivery wait for the event's job, which it starts if there is none. The delivery counts as waiting before the job can
// end.
func onDelivery(s state, in input) (state, action) {
	if s.phase != absent {
		s.waiters++
		return s, action{}
	}
	if in.noWait && in.isFull { // the relay has only offered the job, which waits at another node
		return s, action{kind: respond, err: errQueued}
	}
	return state{phase: starting, facts: in.facts, waiters: 1}, action{kind: start}
}

// onWaitEnded chooses the response to a delivery.
func onWaitEnded(s state, in input) (state, action) {
	s.waiters--
	s.wasPolled = true
	switch {
	case s.phase == retained, s.phase == ended:
		s.phase = ended
		return s, action{kind: respond, ran: s.ran, err: s.err}
	case in.overrun != nil:
		s.hasOverrun = true
		return s, action{kind: respond, err: in.overrun}
	case in.err != nil:
		return s, action{kind: respond, err: in.err}
	case s.isLimited && !s.hasSlot:
		return s, action{kind: respond, err: errQueued}
	default:
		return s, action{kind: respond, err: ErrRunning}
	}
}

// onRenewal interrupts a job if an operator has canceled it, or if another node has taken its claim over.
func onRenewal(s state, claim claimStatus) (state, action) {
	if err := claim.refusal(); err != nil {
		return s, action{kind: interrupt, err: err}
	}
	return s, action{}
}

// onAbandonCheck gives up a queued job for which no relay polls any more. Its event was dropped, or has moved to another node.
func onAbandonCheck(s state) (state, action) {
	switch {
	case s.waiters > 0:
		return s, action{}
	case s.wasPolled:
		s.wasPolled = false
		return s, action{}
	default:
		return s, action{kind: abandon}
	}
}

// onStepEnded chooses the job's next step.
func onStepEnded(s state, in input) (state, action) {
	switch s.phase {
	case releasing:
		return afterRelease(s, in)
	case handingOver:
		return afterHandover(s, in)
	case deleting:
		return end(s)
	case running:
		s.ran = in.ran
		return conclude(s, in.err)
	default:
		if in.err != nil {
			return conclude(s, in.err)
		}
		return advance(s, in)
	}
}

// advance takes a job one step closer to running.
func advance(s state, in input) (state, action) {
	switch s.phase {
	case starting:
		if in.isFull || !s.needsClaim() {
			return enter(s, checkingReceipt, checkReceipt)
		}
		return admit(s)
	case checkingReceipt:
		switch {
		case in.isHandled:
			return enter(s, running, confirmReceipt)
		case !s.needsClaim():
			return enter(s, running, runWork)
		default:
			return admit(s)
		}
	case awaitingSlot:
		s.hasSlot = true
		return enter(s, claiming, takeClaim)
	case claiming:
		return afterClaim(s, in.claim)
	case awaitingTurn:
		return restart(s)
	default: // restarting
		return runUnlessRefused(s, in.claim)
	}
}

func enter(s state, next phase, step actionKind) (state, action) {
	s.phase = next
	return s, action{kind: step}
}

// admit lets a job take its claim, after a wait for a slot if the subscriber has a concurrency limit.
func admit(s state) (state, action) {
	if s.isLimited {
		return enter(s, awaitingSlot, awaitSlot)
	}
	return enter(s, claiming, takeClaim)
}

// afterClaim decides what the first write of a claim means.
func afterClaim(s state, claim claimStatus) (state, action) {
	if claim.failure.IsFetched && claim.failure.Round != s.round { // the relay has recorded that failure, so this is a new attempt
		return enter(s, claiming, replaceClaim)
	}
	if !claim.isHeld && !claim.isHandled {
		return conclude(s, ErrRunning)
	}
	s.hasClaim = true
	s.crashes = claim.crashes
	isFinished := claim.isHandled || claim.hasFailure
	wasTakenOver := !claim.isRunning || claim.crashes > 0
	if wasTakenOver && !isFinished {
		return afterTakeover(s)
	}
	return runUnlessRefused(s, claim)
}

// afterTakeover decides by the number of crashes whether a job starts again, waits for its turn, or fails for good.
func afterTakeover(s state) (state, action) {
	untilTurns := killsUntilTurns
	untilParked := killsUntilParked
	if s.nodeHasCrashed {
		untilTurns = crashesUntilTurns
		untilParked = crashesUntilParked
	}
	switch {
	case s.crashes >= untilParked:
		return conclude(s, model.NewRefusedError(model.VerdictPermanent, fmt.Sprintf(
			"the process has died %d times in a row during this job: look in its output for a panic, or for a lack of memory", s.crashes)))
	case s.crashes > untilTurns:
		return enter(s, awaitingTurn, awaitTurn)
	case s.crashes == untilTurns:
		return enter(s, awaitingTurn, awaitShortTurn)
	default:
		return restart(s)
	}
}

func restart(s state) (state, action) {
	s.phase = restarting
	return s, action{kind: retakeClaim, crashes: s.crashes}
}

// runUnlessRefused runs a job, unless its claim has its result already, or belongs to another node.
func runUnlessRefused(s state, claim claimStatus) (state, action) {
	if claim.isHandled {
		return enter(s, running, confirmReceipt)
	}
	if err := claim.refusal(); err != nil {
		return conclude(s, err)
	}
	return enter(s, running, runWork)
}

// conclude gives a job its result, and begins to give up its claim.
//
// A failure that the relay must record is stored in the claim. The relay may by now be polling another node, which would otherwise start
// the job again without counting the attempt.
func conclude(s state, err error) (state, action) {
	s.err = err
	if !s.hasClaim {
		return end(s)
	}
	if err == nil || s.hasOverrun {
		return enter(s, deleting, deleteClaimLater)
	}
	failure := FailureFor(err)
	if !endsRound(failure) {
		return enter(s, releasing, releaseClaim)
	}
	s.phase = releasing
	return s, action{kind: storeFailure, failure: model.StoredFailure{Failure: failure}}
}

// afterRelease hands a job's failure to the waiting deliveries. If none waits, the failure stays in the claim for the next.
func afterRelease(s state, in input) (state, action) {
	if in.err != nil { // the claim expires
		return end(s)
	}
	s.failureIsStored = in.claim.hasFailure
	if s.failureIsStored && in.claim.failure.Failure != FailureFor(s.err) {
		s.err = in.claim.failure.Err() // an operator has canceled the job since the last renewal
	}
	switch {
	case s.waiters == 0:
		return end(s)
	case s.failureIsStored && s.round != "": // the failure still answers its own round, in case the response is lost
		s.phase = handingOver
		fetched := model.StoredFailure{Failure: in.claim.failure.Failure, IsFetched: true, Round: s.round}
		return s, action{kind: markFetched, failure: fetched}
	default:
		s.failureIsStored = false
		return enter(s, deleting, deleteClaim)
	}
}

// afterHandover responds with a failure only if the claim says that it is fetched. Another node may have taken the claim just after its
// release. The failure would then answer the next round too, so the relay must poll for it again.
//
// If the write has failed, the relay gets the failure anyway, and may count it twice.
func afterHandover(s state, in input) (state, action) {
	if in.err == nil && !in.claim.failure.IsFetched {
		s.err = ErrRunning
	}
	return end(s)
}

// end retains a job only if its error would otherwise be lost. A stored failure must reach later deliveries through the claim alone, or two
// attempts would each get it once.
func end(s state) (state, action) {
	hasFailed := s.err != nil && !errors.Is(s.err, ErrRunning)
	if hasFailed && !s.failureIsStored && s.waiters == 0 {
		return enter(s, retained, finish)
	}
	return enter(s, ended, finish)
}
