package testenv

import "testing"

func LongProof(t testing.TB)

func Proof(t testing.TB)

func Proving() bool

const Race = false

func SkipIfRace(t testing.TB)

func SkipIfShort(t testing.TB)
