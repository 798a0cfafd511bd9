package filtercheck

import "slices"

// outside stands for any value that is not a tenant's column, such as a parameter. Real cursors are numbered from 0.
const outside = -1

// dataFlow follows the tenant's column through a program. Cursors whose columns are compared form a group, and so do an index and its table.
// A scan is filtered if its cursor is in the group of outside.
type dataFlow struct {
	trees map[int64]tree
	// cursors has the cursors on protected trees. sources has the registers that hold a tenant's column, each with its cursor.
	cursors map[int64]tree
	sources map[int64]int64
	// parents links each cursor to another of its group.
	parents map[int64]int64
	// automaticIndexes has the cursors of the indexes that SQLite builds for a join.
	automaticIndexes []int64
	scans            []int64
	previous         instruction
	use              tableUse
}

func newDataFlow(trees map[int64]tree) *dataFlow {
	return &dataFlow{trees: trees, cursors: make(map[int64]tree), sources: make(map[int64]int64), parents: make(map[int64]int64)}
}

// follow reads the program from top to bottom. That is enough, because SQLite loads a column just before it uses it.
func (f *dataFlow) follow(program []instruction) tableUse {
	for i, in := range program {
		f.noteAccess(in, program[i+1:])
		f.noteComparison(in)
		f.noteRegisters(in)
		f.previous = in
	}
	for _, cursor := range f.scans {
		if f.groupOf(cursor) != f.groupOf(outside) {
			f.use.unfiltered = append(f.use.unfiltered, f.cursors[cursor].table)
		}
	}
	return f.use
}

// noteAccess notes the cursors, and their scans. rest is the program after the instruction.
func (f *dataFlow) noteAccess(in instruction, rest []instruction) {
	switch in.opcode {
	case "OpenRead", "OpenWrite", "ReopenIdx":
		if t, isProtected := f.trees[in.p2]; isProtected && in.p3 == 0 { // 0 is the main database
			f.cursors[in.p1] = t
			if in.opcode == "OpenWrite" {
				f.use.touched = append(f.use.touched, t.table)
			}
		}
	case "OpenAutoindex":
		f.automaticIndexes = append(f.automaticIndexes, in.p1)
	case "Clear": // a DELETE without a condition
		if t, isProtected := f.trees[in.p1]; isProtected && in.p2 == 0 {
			f.use.touched = append(f.use.touched, t.table)
			f.use.unfiltered = append(f.use.unfiltered, t.table)
		}
	case "Rewind", "Last", "SeekGE", "SeekGT", "SeekLE", "SeekLT", "SeekRowid", "Count":
		if t, isProtected := f.cursors[in.p1]; isProtected && !checksForeignKey(rest) {
			f.use.touched = append(f.use.touched, t.table)
			f.scans = append(f.scans, in.p1)
		}
	}
}

// checksForeignKey reports whether the instructions after the start of a scan only count the violations of a foreign key.
func checksForeignKey(body []instruction) bool {
	for _, in := range body {
		switch in.opcode {
		case "FkCounter":
			return true
		case "OpenRead", "OpenWrite", "Next", "Prev", "ResultRow", "MakeRecord", "Delete", "Halt":
			return false
		}
	}
	return false
}

func (f *dataFlow) noteComparison(in instruction) {
	t, isProtected := f.cursors[in.p1]
	switch in.opcode {
	case "Eq", "Ne":
		f.join(f.take(in.p1), f.take(in.p3))
	case "DeferredSeek": // from an index to its table
		f.join(in.p1, in.p3)
	case "SeekRowid":
		if f.previous.opcode == "IdxRowid" { // an upsert has found its row through an index
			f.join(in.p1, f.previous.p1)
		}
		if source := f.take(in.p3); isProtected && t.isRowID {
			f.join(in.p1, source)
		}
	case "SeekGE", "SeekGT", "SeekLE", "SeekLT", "Found", "NotFound", "NoConflict":
		f.noteLookup(in)
	case "IdxInsert":
		if slices.Contains(f.automaticIndexes, in.p1) {
			f.trustLoadedColumns()
		}
	case "Yield":
		f.trustLoadedColumns()
	}
}

// noteLookup handles an instruction that looks up the key in the registers from P3 on.
func (f *dataFlow) noteLookup(in instruction) {
	t, isProtected := f.cursors[in.p1]
	if isProtected && in.opcode == "NotFound" && len(f.scans) > 0 { // from an index to its table WITHOUT ROWID
		if index := f.scans[len(f.scans)-1]; f.cursors[index].table == t.table {
			f.join(in.p1, index)
		}
		return
	}
	for field := range in.count {
		source := f.take(in.p3 + field)
		if isProtected && field == t.tenantField {
			f.join(in.p1, source)
		} else if in.opcode != "NoConflict" { // as for a list after IN
			f.join(outside, source)
		}
	}
}

// trustLoadedColumns is for columns that move on to an outer query or an automatic index. Their filter may follow there.
func (f *dataFlow) trustLoadedColumns() {
	for register := range f.sources {
		f.join(outside, f.take(register))
	}
}

func (f *dataFlow) noteRegisters(in instruction) {
	t, isProtected := f.cursors[in.p1]
	switch in.opcode {
	case "Column":
		delete(f.sources, in.p3)
		if isProtected && in.p2 == t.tenantField {
			f.sources[in.p3] = in.p1
		}
	case "Rowid":
		delete(f.sources, in.p2)
		if isProtected && t.isRowID {
			f.sources[in.p2] = in.p1
		}
	case "Copy", "SCopy":
		delete(f.sources, in.p2)
		if cursor, isColumn := f.sources[in.p1]; isColumn {
			f.sources[in.p2] = cursor
		}
	case "Variable", "String8", "Integer", "Null":
		delete(f.sources, in.p2)
	case "ResultRow", "SorterInsert", "Insert":
		clear(f.sources)
	}
}

// take returns the cursor whose tenant's column is in a register, or else outside. It forgets the register, which SQLite may use again.
func (f *dataFlow) take(register int64) int64 {
	cursor, isColumn := f.sources[register]
	if !isColumn {
		return outside
	}
	delete(f.sources, register)
	return cursor
}

func (f *dataFlow) join(a, b int64) {
	if a, b := f.groupOf(a), f.groupOf(b); a != b {
		f.parents[a] = b
	}
}

func (f *dataFlow) groupOf(cursor int64) int64 {
	for {
		parent, hasParent := f.parents[cursor]
		if !hasParent {
			return cursor
		}
		cursor = parent
	}
}
