// Package operation is the life cycle of everything that takes time and continues after its request has returned: its
// ID, steps, progress, cancellation, result, retention, and its fate after a failover. Clients see each as an
// [api.Operation].
//
// A manager describes its operations with a [Kind], and gets a [Runner] for them. A request calls [Runner.Start] with a
// [Work], which announces its steps through a [Handle]; the example has all that a new kind needs. The wiring calls
// [Runner.Run] while the controller is active, and adds [Runner.Source] to the [Index], which serves /v1/operations.
// The name of the kind is a value of [api.Operation.Kind].
//
// The place of the work decides what a failover does:
//
//   - The work of a [Request] is only in memory, so it may have secrets. The next active controller fails the
//     operation with [ErrInterrupted], after [Kind.CleanUp].
//   - The work of a [Kind] starts again on the next active controller. It repeats everything, or continues from what it
//     has stored.
//   - A host does the work, and a failover does not affect it. The manager calls [Runner.Begin] and [Runner.End] in its
//     own transactions, and does not call [Runner.Run].
//
// A manager that has a queue of its own calls [Runner.Execute] for each operation in place of [Runner.Run]. A state
// machine with a life cycle of its own, such as an update, needs no runner: it adds a [Source] to the index.
//
// New kinds share one table. The kinds of release 0.4 keep their tables and formats as their only records, behind
// [Records], because that release must find its operations after a rollback, and ends them without this package.
//
// Promises: a cancellation is accepted only during a step that allows it, and no step begins after it. An operation
// ends only after its work has returned and its cleanup has run. Its start, its cancellation and its failure are in the
// audit log. A controller that is no longer active begins no step.
//
// Rejected: a second record beside each of release 0.4 (they would differ after that release has written one); a graph
// of tasks with undo handlers, as in Pebble (the steps are sequential, and one cleanup that looks at the real resources
// also covers a step whose outcome is unknown).
package operation
