package core_test

import (
	"encoding/base64"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/argon2"

	"holon/modules/user/internal/core"
	"holon/transport/runtime/testkit/testenv"
)

// hashParameters returns a hash without its salt and sum.
func hashParameters(phc string) string {
	return strings.Join(strings.Split(phc, "$")[:4], "$")
}

func TestHash(t *testing.T) {
	t.Parallel()
	h := newPasswordHasher(t, 1)
	one, err := h.Hash(t.Context(), "correct horse")
	require.NoError(t, err)
	two, err := h.Hash(t.Context(), "correct horse")
	require.NoError(t, err)
	require.NotEqual(t, one, two, "each has a salt of its own")
	require.Equal(t, "$argon2id$v=19$m=19456,t=2,p=1", hashParameters(one))

	for password, want := range map[string]bool{"correct horse": true, "Correct horse": false, "": false} {
		ok, err := h.Matches(t.Context(), password, one)
		require.NoError(t, err)
		require.Equal(t, want, ok)
	}
}

// An unknown account must cost as much as a known one. Timing is unreliable in a test, so the test measures the memory of argon2id,
// which must be allocated once in both cases. It is not parallel, because other tests would allocate too.
func TestUnknownAccountCostsAsMuch(t *testing.T) {
	h := newPasswordHasher(t, 1)
	known, err := h.Hash(t.Context(), "correct horse")
	require.NoError(t, err)
	require.Equal(t, hashParameters(known), hashParameters(h.DummyHash()))
	require.Len(t, h.DummyHash(), len(known))

	const once = 19 << 20
	for what, phc := range map[string]string{"known": known, "unknown": ""} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		ok, err := h.Matches(t.Context(), "wrong horse", phc)
		runtime.ReadMemStats(&after)
		require.NoError(t, err)
		require.False(t, ok)
		took := after.TotalAlloc - before.TotalAlloc
		require.Greater(t, took, uint64(once), what)
		require.Less(t, took, uint64(once*3/2), what)
	}
}

func TestCompareReadsTheCostFromTheHash(t *testing.T) {
	t.Parallel()
	for _, cost := range []struct {
		memory, passes uint32
		lanes          uint8
		length         uint32
	}{{64, 1, 1, 16}, {256, 3, 2, 32}, {128, 2, 4, 64}} {
		phc := hashWithCost("correct horse", cost.memory, cost.passes, cost.lanes, cost.length)
		ok, err := core.ComparePassword("correct horse", phc)
		require.NoError(t, err)
		require.True(t, ok, phc)
		ok, err = core.ComparePassword("wrong horse", phc)
		require.NoError(t, err)
		require.False(t, ok, phc)
	}
}

func hashWithCost(password string, memory, passes uint32, lanes uint8, length uint32) string {
	salt := []byte("0123456789abcdef")
	sum := argon2.IDKey([]byte(password), salt, passes, memory, lanes, length)
	return fmt.Sprintf("$argon2id$v=%d$m=%d,t=%d,p=%d$%s$%s", argon2.Version, memory, passes, lanes,
		base64.RawStdEncoding.EncodeToString(salt), base64.RawStdEncoding.EncodeToString(sum))
}

// A damaged hash neither matches any password nor causes a panic.
func TestCompareRefusesADamagedHash(t *testing.T) {
	t.Parallel()
	good := hashWithCost("correct horse", 64, 1, 1, 32)
	sum := good[strings.LastIndex(good, "$")+1:]
	for what, phc := range map[string]string{
		"another algorithm": strings.Replace(good, "argon2id", "argon2d", 1),
		"another version":   strings.Replace(good, "v=19", "v=16", 1),
		"no version":        strings.Replace(good, "v=19", "", 1),
		"no passes":         strings.Replace(good, "t=1", "t=0", 1),
		"no lanes":          strings.Replace(good, "p=1", "p=0", 1),
		"too many lanes":    strings.Replace(good, "p=1", "p=256", 1),
		"cost in words":     strings.Replace(good, "m=64", "m=lots", 1),
		"too much memory":   strings.Replace(good, "m=64", "m=131073", 1),
		"too many passes":   strings.Replace(good, "t=1", "t=1025", 1),
		"a further cost":    strings.Replace(good, "t=1", "t=1,x=1", 1),
		"expensive bcrypt":  "$2b$15$" + strings.Repeat("a", 53),
		"cut bcrypt":        "$2b$10$" + strings.Repeat("a", 52),
		"no sum":            strings.TrimSuffix(good, sum),
		"short sum":         strings.TrimSuffix(good, sum) + "AAAA",
		"sum not base64":    strings.TrimSuffix(good, sum) + "!" + sum[1:],
		"salt not base64":   strings.Replace(good, "$MDEy", "$!DEy", 1),
		"a part missing":    strings.TrimSuffix(good, "$"+sum),
		"a part too much":   good + "$",
		"plain text":        "correct horse",
		"nothing":           "",
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			require.NotEqual(t, good, phc, "the row damages nothing")
			ok, err := core.ComparePassword("correct horse", phc)
			require.Error(t, err)
			require.False(t, ok)
			require.NotContains(t, err.Error(), sum, "errors are logged")
		})
	}
}

func FuzzParseHash(f *testing.F) {
	f.Add(hashWithCost("correct horse", 64, 1, 1, 32))
	f.Add("$2y$04$" + strings.Repeat("a", 53))
	f.Fuzz(func(t *testing.T, hash string) {
		if _, err := core.ParseHash(hash); err == nil {
			require.Regexp(t, `^\$(2[aby]\$(0[4-9]|1[0-4])|argon2id?\$v=19)\$`, hash)
		}
	})
}

func TestPasswordInAnySpelling(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const composed, decomposed, mixed = "Gr\u00fc\u00dfe aus K\u00f6ln", "Gru\u0308\u00dfe aus Ko\u0308ln", "Gr\u00fc\u00dfe aus Ko\u0308ln"
	ofMixed, err := newPasswordHasher(t, 1).Hash(t.Context(), mixed)
	require.NoError(t, err)
	for _, hash := range []string{ofMixed, hashWithCost(composed, 64, 1, 1, 32), hashWithCost(decomposed, 64, 1, 1, 32)} {
		for password, want := range map[string]bool{composed: true, decomposed: true, mixed: true, "Gruse aus Koln": false} {
			ok, err := core.ComparePassword(password, hash)
			require.NoError(t, err)
			require.Equal(t, want, ok, "%+q", password)
		}
	}
	ok, err := core.ComparePassword(mixed, hashWithCost(mixed, 64, 1, 1, 32))
	require.NoError(t, err)
	require.True(t, ok, "an earlier release hashed the password as it was typed")
}
