package storage

import "holon/modules/storage/internal/migrate"

// Handover copies the rows of some tables from one module to another, whose migrations create tables of the same names. It is holon's
// machinery.
//
// Its fields are From and Tables.
type Handover = migrate.Handover

// Unopened works on a module's data while no [DB] of this node has it open. A start uses it to find out what a new release would do to the
// data, before it changes anything. It is holon's machinery.
//
// Its field is Module.
type Unopened = migrate.Unopened

// Migration is one of a module's own migrations.
//
// Its fields are Name, Breaks, Decided and MayRemove.
type Migration = migrate.Migration

// Trial is a run of a module's pending migrations on a copy of its data.
//
// Its fields are MaxBytes, Took, Broken and Incomplete.
type Trial = migrate.Trial
