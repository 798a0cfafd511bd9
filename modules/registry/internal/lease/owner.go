package lease

// owner is what the table has of one owner.
type owner struct {
	name string
	// live are its leases, and keys how many of them each API key has renewed last.
	live int
	keys map[string]int
	// all are its leases and goodbyes, past those that ended and are remembered.
	all, past int
	guard     guard
	// now is how its leases were at the last look.
	now tally
}

// ownerIndex counts the entries of each owner.
type ownerIndex struct {
	byName map[string]*owner
	live   int
}

// most is how many times as much an owner may have as there is room left. So one that takes all it can get leaves a sixteenth, of
// which the next one leaves a part again, and a newcomer finds room.
const most = 15

// room reports whether an owner who has so many of some places may take another, where so many of all are taken.
func room(has, taken, places int) bool { return has < most*(places-taken) }

// enter counts a lease as its owner's. The caller holds mu.
func (x *ownerIndex) enter(l *lease) {
	o := x.byName[l.held.owner]
	if o == nil {
		o = &owner{name: l.held.owner, keys: make(map[string]int), guard: guard{resumed: -longest}}
		x.byName[o.name] = o
	}
	l.owner, l.held.owner = o, o.name // one text for all
	o.all++
	if !l.gone() {
		o.live++
		o.keys[l.held.key]++
		x.live++
	}
}

// leave takes it off again. The caller holds mu.
func (x *ownerIndex) leave(l *lease) {
	o := l.owner
	o.all--
	if !l.gone() {
		o.live--
		x.live--
		if o.keys[l.held.key]--; o.keys[l.held.key] == 0 {
			delete(o.keys, l.held.key)
		}
	}
	x.forget(o)
}

// forget forgets an owner of whom nothing is known any more. The caller holds mu.
func (x *ownerIndex) forget(o *owner) {
	if o.all+o.past == 0 {
		delete(x.byName, o.name)
	}
}
