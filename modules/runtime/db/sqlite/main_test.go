package sqlite_test

import (
	"os"
	"testing"

	"go.uber.org/goleak"
)

// childEnv makes this test binary act as a child process. Its value selects the job.
const childEnv = "HOLON_STORAGE_TEST_CHILD"

func TestMain(m *testing.M) {
	if part := os.Getenv(childEnv); part != "" {
		if play := bareChildren[part]; play != nil {
			os.Exit(runBareChild(play, os.Args[1]))
		}
		os.Exit(runChild(part, os.Args[1:]))
	}
	goleak.VerifyTestMain(m)
}
