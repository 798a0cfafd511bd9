// Package jobs runs the events that may take longer than a delivery, and has the rules for what becomes of them.
//
// Two pure functions make the decisions:
//
//   - transition (transition.go) decides on the subscriber's node when a job runs, waits, is canceled, and fails for its crashes.
//   - [FateOf] (fate.go) decides whether the relay pauses, retries or parks a delivery that has not succeeded. [VerdictForError]
//     (verdict.go) classifies a handler's error for it.
//
// The other files do what these functions say:
//
//   - A [Runner] (runner.go) has one subscriber's jobs, and passes each input to transition. A job (job.go) performs the steps.
//   - The [ClaimWriter] (claim.go) writes the claims, slots.go limits the running jobs, and turns.go lets jobs take turns after crashes.
//   - The relay's [Balancer] (balancer.go) chooses the node for a job, within the subscriber's [Limits] (limits.go).
//
// model_test.go drives both functions with random sequences of deliveries and faults, and lists what they guarantee.
//
// # Polling
//
// An event with a prepare function (delivery.OnPrepared) or with middleware is handled in a background goroutine, which can outlive the
// delivery. A delivery waits for the job as long as its call may last, and then responds that the job is still running. The relay sends the
// event again a second later, and that delivery waits for the same job. So no call lasts as long as the work, and a dead subscriber is
// noticed as quickly as with short handlers.
//
// If the subscriber has a concurrency limit, a delivery waits for at most 3 seconds. A queued job is discarded when no relay polls for it
// any more.
//
// # What is stored
//
//   - The delivery, in the publisher's log, has the count of failed attempts, the due time, and whether the job is parked.
//   - The claim, in the subscriber's database, is a lease on running the job. A node that finds another node's claim responds that the job
//     is still running. The claim also shows operators which jobs run, passes a cancellation to the job's node, counts crashes, and keeps a
//     failure until the relay has recorded it.
//   - The receipt, in the subscriber's database, commits with the job's effect. A job that finds its receipt does not run again.
//
// # Costs
//
//   - Each job waits for one more commit, which it shares with the jobs that start at the same time.
//   - Dropping an event does not end its running job. An operator must cancel that separately.
//   - A job that a stop interrupts starts again from the beginning.
package jobs
