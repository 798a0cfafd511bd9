// Package flow runs the durable steps that authors declare with package holon/modules/storage/steps. docs/flows.md has the rules.
//
// A run is one row (record.go, table.go) in its module's database. Each flow has a topic and a job of its own name. An event of that topic
// only says "look at this run", so a repeated or outdated one does no harm. The relay, the claims of jobs and the timers do all queueing,
// leasing and waiting.
//
//   - A [Store] (store.go) starts, signals, cancels and resumes runs. Each change publishes such an event in its transaction.
//   - An [Execution] (execution.go) calls the flow's function from the top, and answers finished steps from the row. Its job (job.go)
//     attempts the others, and sets a timer when the run must wait. A failed step also waits by timer, so that the job succeeds and no
//     event queues behind it.
//   - [Upkeep] (upkeep.go) parks the open runs of a restored database, counts parked runs and deletes expired ones.
//   - [Admin] (admin.go) serves operators, and [Store.Check] tries a release against the open runs.
//
// # Writes
//
// An execution saves the row before each attempt of a step, together with the result of the step before. So the row names every step that
// may have had an effect, and n steps cost n+1 writes. These writes compare the row's version and read nothing, so on PostgreSQL those of
// many runs share a commit. If the version has changed, the execution starts over with the new row, and keeps its last attempt's result.
//
// The cost of a single row is that each write repeats the earlier results, which is why the number of steps is limited.
package flow
