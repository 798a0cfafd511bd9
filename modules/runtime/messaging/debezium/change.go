// Package debezium reads the change events of Debezium's connector for PostgreSQL, as Kafka Connect's JsonConverter writes them. It is
// part of holon's machinery: the adapter "debezium" of package broker calls it.
//
// Each record brings its own schema, which says how its columns are encoded. The package follows that schema, and returns an error for
// a record from which a handler could not build a true copy of the row.
package debezium

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
)

// These are values of a change event's member "op".
const (
	opSnapshot = "r"
	opUpdate   = "u"
	OpTruncate = "t"
)

// OpAttribute is the attribute in which the adapter puts a change's operation.
const OpAttribute = "debeziumop"

// Record is a Kafka record from Debezium.
type Record struct {
	Key   string
	Value []byte
	// Position is the record's place in its Kafka topic, counted from 1. It is 0 if the topic has several partitions.
	Position int64
}

// Change is a change of one table.
type Change struct {
	// Table is the table's name with its schema, such as public.products.
	Table, Op string
	// ID stays the same when a restarted connector sends the change again. It is empty for a row of a snapshot, because a connector that
	// restarts takes a new snapshot.
	ID string
	// Data is the change event without its schema. The columns of "before" and "after" are decoded, and the member "position" is added.
	Data []byte
}

// event has the members of a change event that this package reads.
type event struct {
	Op            string
	Before, After json.RawMessage
	Source        struct {
		Connector, Name, DB, Schema, Table string
		// Snapshot is null outside a snapshot. It is "false" only if the converter has put the schema's default in place of that null.
		Snapshot   string
		LSN        int64
		CommitTime int64 `json:"ts_us"`
	}
	// Transaction is nil unless the connector has provide.transaction.metadata.
	Transaction *struct {
		// Count numbers the transaction's changes to this table.
		Count int64 `json:"data_collection_order"`
	}
}

// envelope is the value of a record.
type envelope struct {
	Schema  *schema
	Payload json.RawMessage
}

// unwrap returns an error unless a record's value is a change event with its schema.
func unwrap(value []byte) (outer envelope, e event, err error) {
	if json.Unmarshal(value, &outer) != nil || outer.Schema == nil {
		return outer, e, errors.New("the record has no Connect schema: give the connector the JsonConverter with schemas.enable=true, " +
			"and list no adapter before debezium")
	}
	if json.Unmarshal(outer.Payload, &e) != nil || e.Op == "" || e.Source.Connector != "postgresql" {
		return outer, e, errors.New("the record is not a change event of Debezium's connector for PostgreSQL: remove the connector's " +
			"transforms, or use the adapter connect")
	}
	return outer, e, nil
}

// IsChange reports whether a record's value has the shape that Parse takes.
func IsChange(value []byte) bool {
	_, _, err := unwrap(value)
	return err == nil
}

// Parse reads a record.
func Parse(r Record) (Change, error) {
	outer, e, err := unwrap(r.Value)
	if err != nil {
		return Change{}, err
	}
	change := Change{Table: e.Source.Schema + "." + e.Source.Table, Op: e.Op}
	if err = e.checkComplete(r, outer.Schema.field("after")); err == nil {
		change.Data, err = outer.decode(r.Position)
	}
	if err != nil {
		return Change{}, fmt.Errorf("%s: %w", change.Table, err)
	}
	if e.Op != opSnapshot {
		change.ID = fmt.Sprintf("%s@%d#%.12x", change.Table, e.Source.LSN, e.digest(r.Key))
	}
	return change, nil
}

// checkComplete returns an error if the change lacks its place in the table's order, its identity, or the value of a column.
func (e *event) checkComplete(r Record, rowSchema *schema) error {
	const onePartition = "its Kafka topic has several partitions: give the topic one partition, and take a new snapshot"
	switch {
	case r.Position == 0 && e.Op == OpTruncate:
		return errors.New("a truncate has no order, because " + onePartition)
	case r.Position == 0 && r.Key == "":
		return errors.New("the changes of a table without a key have no order, because " + onePartition)
	case e.Op == opSnapshot || e.Op == OpTruncate:
		return nil
	case r.Key == "" && e.Transaction == nil:
		return errors.New("the table has no key, so equal rows look like repeats: give the connector provide.transaction.metadata=true")
	}
	var row map[string]json.RawMessage
	_ = json.Unmarshal(e.After, &row) // decodeRow reports a value that is not a row
	if column := findNullableAtDefault(row, rowSchema); column != "" && e.Source.Snapshot == "false" {
		return fmt.Errorf("%q may be NULL in the source: give the connector value.converter.replace.null.with.default=false, "+
			"and take a new snapshot", column)
	}
	lacksOldRow := e.Op == opUpdate && isNull(e.Before)
	if column := findOmittedColumn(row, rowSchema, lacksOldRow); column != "" {
		return fmt.Errorf("the update may lack the value of %q: give the table REPLICA IDENTITY FULL, and update the row again", column)
	}
	return nil
}

// digest distinguishes the changes that share a position in the log, such as the rows of one COPY. It omits all members that change
// when the connector restarts.
func (e *event) digest(key string) [sha256.Size]byte {
	var count int64
	if key == "" && e.Transaction != nil { // only a table without a key has equal rows
		count = e.Transaction.Count
	}
	parts := fmt.Appendf(nil, "%q %q %d %d %q %q", e.Source.Name, e.Source.DB, e.Source.CommitTime, count, e.Op, key)
	return sha256.Sum256(slices.Concat(parts, e.Before, e.After))
}

// decode returns the data of a Change.
func (outer envelope) decode(position int64) ([]byte, error) {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(outer.Payload, &members); err != nil {
		return nil, err
	}
	for _, name := range []string{"before", "after"} {
		row, err := outer.Schema.field(name).decodeRow(members[name])
		if err != nil {
			return nil, err
		}
		members[name] = row
	}
	members["position"] = strconv.AppendInt(nil, position, 10)
	return marshal(members)
}

func isNull(value json.RawMessage) bool { return value == nil || string(value) == "null" }

// marshal is json.Marshal without the escapes for HTML, which would make a row with markup several times larger.
func marshal(value any) (json.RawMessage, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(value)
	return bytes.TrimSpace(text.Bytes()), err
}
