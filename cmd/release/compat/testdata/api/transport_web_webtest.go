package webtest

import rand "math/rand/v2"

func Malformed(rng *rand.Rand, routes ...string) []byte
