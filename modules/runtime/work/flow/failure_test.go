package flow

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/web"
)

func TestRecordedProblemIsFoundUnderItsAuthorsName(t *testing.T) {
	t.Parallel()
	require.Equal(t, "*web.Problem", causeOf(&web.Problem{}).Type)

	var recorded failure
	require.NoError(t, json.Unmarshal([]byte(`{"causes":[{"type":"*web.Problem","text":"gone","value":{"status":410}}]}`), &recorded))
	var problem *web.Problem
	require.Equal(t, yes, recorded.as(&problem))
	require.Equal(t, 410, problem.Status)
}
