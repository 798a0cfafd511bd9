//go:build linux

package systemtest

// jsonField returns the declaration of a struct field, for a sourceEdit.
func jsonField(nameAndType, jsonName string) string {
	return nameAndType + " `json:\"" + jsonName + "\"`\n"
}

// addField adds a field at the top of a struct.
func addField(file, structName, field string) sourceEdit {
	head := "type " + structName + " struct {\n"
	return sourceEdit{file, head, head + field}
}

// addDeclarations adds source before the declaration of a struct.
func addDeclarations(file, structName, source string) sourceEdit {
	head := "type " + structName + " struct {\n"
	return sourceEdit{file, head, source + "\n" + head}
}

// addConversion gives a struct a ConvertFrom method for an earlier form, which differs only in its tags.
func addConversion(file, structName, oldFields string) sourceEdit {
	method := "func (" + structName + ") ConvertFromV1(old v1) " + structName + " { return " + structName + "(old) }"
	return addDeclarations(file, structName, "type v1 struct {\n"+oldFields+"}\n"+method)
}

// inAllTopics returns the findings for a field of application.Event, which four topics share.
func inAllTopics(field string) (names string) {
	for _, topic := range []string{"changed", "decided", "draft_idle", "reviewed"} {
		names += " application." + topic + ":" + field
	}
	return names
}

// The fields of bank.Order, bank.Receipt and application.Event, as their source has them.
var (
	orderPurpose  = jsonField("Purpose string       ", "purpose")
	orderCents    = jsonField("Cents   int64        ", "cents")
	orderDays     = jsonField("Days    int          ", "days")
	orderOnce     = jsonField("Once    contract.Once", "once")
	receiptPaid   = jsonField("Paid   int64", "paid")
	receiptBranch = jsonField("Branch int  ", "branch")
	eventID       = jsonField("ID     int64 ", "id")
	eventOwner    = jsonField("Owner  string", "owner")
	eventStatus   = jsonField("Status Status", "status")
)

// Edits that several changes share.
var (
	renameOrderCents  = sourceEdit{grantsBankFile, orderCents, jsonField("Cents int64", "amount")}
	renameReceiptPaid = sourceEdit{grantsBankFile, receiptPaid, jsonField("Paid int64", "amount")}
	renameEventStatus = sourceEdit{grantsContractFile, eventStatus, jsonField("Status Status", "stage")}
	addEventTenant    = addField(grantsContractFile, "Event", jsonField("Tenant string", "tenant"))
	fillEventTenant   = sourceEdit{grantsStoreFile, `application.Event{`, `application.Event{Tenant: "north", `}
)

var grantsFieldChanges = []grantsChange{
	{name: "add a filled request field", isQuick: true, edits: []sourceEdit{
		addField(grantsBankFile, "Order", jsonField("Currency string", "currency")),
		{grantsBankFile, `o.Days = 3`, `o.Days = 3; o.Currency = "EUR"`},
	}},
	{name: "retype a request field", unsafe: "bank.transfer.request:days", edits: []sourceEdit{
		{grantsBankFile, orderDays, jsonField("Days string", "days")},
		{grantsBankFile, `o.Days = 3`, `o.Days = "3"`},
	}},
	{name: "rename a request field", unsafe: "bank.transfer.request:cents", edits: []sourceEdit{renameOrderCents}},
	{name: "remove a request field", unsafe: "bank.transfer.request:days", edits: []sourceEdit{
		{grantsBankFile, orderDays, ""},
		{grantsBankFile, `o.Days = 3`, ""},
	}},
	{name: "convert a request field", edits: []sourceEdit{
		renameOrderCents,
		addConversion(grantsBankFile, "Order", orderPurpose+orderCents+orderDays+orderOnce),
	}},
	{name: "embed fields of a request and an event", edits: []sourceEdit{
		{grantsBankFile, orderCents, "Amount\n"},
		addDeclarations(grantsBankFile, "Order", "type Amount struct {"+orderCents+"}"),
		{grantsContractFile, eventID, "Subject\n"},
		addDeclarations(grantsContractFile, "Event", "type Subject struct {"+eventID+"}"),
		{grantsStoreFile, `Event{ID: a.ID,`, `Event{Subject: application.Subject{ID: a.ID},`},
	}},

	{name: "add a reply field and an event field", edits: []sourceEdit{
		addField(grantsBankFile, "Receipt", jsonField("Note string", "note")),
		addEventTenant,
		fillEventTenant,
	}},
	{name: "retype a reply field", unsafe: "bank.transfer.reply:branch", isRefused: true, edits: []sourceEdit{
		{grantsBankFile, receiptBranch, jsonField("Branch string", "branch")},
		{grantsBankFile, `r.Branch = 7`, `r.Branch = "7"`},
	}},
	{name: "rename a reply field", unsafe: "bank.transfer.reply:paid", isRefused: true, edits: []sourceEdit{renameReceiptPaid}},
	{name: "remove a reply field", unsafe: "bank.transfer.reply:branch", edits: []sourceEdit{
		{grantsBankFile, receiptBranch, ""},
		{grantsBankFile, `r.Branch = 7`, ""},
	}},
	{name: "convert a reply field", edits: []sourceEdit{
		renameReceiptPaid,
		addConversion(grantsBankFile, "Receipt", receiptPaid+receiptBranch),
	}},
	{name: "remove a field that another reply has too", unsafe: "bank.statement.reply:paid", edits: []sourceEdit{
		{grantsBankFile, jsonField("Total   int64 ", "paid"), ""},
	}},

	{name: "raise the schema", edits: []sourceEdit{addEventTenant, fillEventTenant, {grantsContractFile, `Schema: 1`, `Schema: 2`}}},
	{name: "retype an event field", unsafe: "application.award:steps" + inAllTopics("owner"), isRefused: true, edits: []sourceEdit{
		{grantsContractFile, eventOwner, jsonField("Owner []string", "owner")},
		{grantsStoreFile, `Owner: a.Owner`, `Owner: []string{a.Owner}`},
		{grantsAccessFile, `e.Owner`, `e.Owner[0]`},
	}},
	{name: "rename an event field", unsafe: "application.award:steps" + inAllTopics("status"), isRefused: true,
		edits: []sourceEdit{renameEventStatus}},
	{name: "remove an event field", unsafe: inAllTopics("owner"), edits: []sourceEdit{
		{grantsContractFile, eventOwner, ""},
		{grantsStoreFile, `Owner: a.Owner,`, ""},
		{grantsAccessFile, `e.Owner == contract.PrincipalOf(ctx).Subject`, `!org.Current.IsMember(ctx)`},
	}},
	{name: "convert an event field", edits: []sourceEdit{
		renameEventStatus,
		addConversion(grantsContractFile, "Event", eventID+eventOwner+eventStatus),
	}},
}

var grantsNameChanges = []grantsChange{
	{name: "change only the version", isQuick: true},
	{name: "rename a method", variant: "rename a method", unsafe: "bank.transfer"},
	{name: "raise the major", variant: "raise the major", unsafe: "bank.statement bank.transfer"},
	{name: "raise the major with Former", variant: "raise the major with Former"},
	{name: "rename a topic", unsafe: "application.changed", isRefused: true, edits: []sourceEdit{
		{grantsContractFile, `"application.changed"`, `"application.updated"`},
	}},
	{name: "rename a schedule", variant: "rename a schedule"},
	{name: "rename the subscribing module", variant: "rename the audit"},
	{name: "rename the subscribing module silently", variant: "rename the audit silently",
		unsafe: "application.changed:audit.events audit control:data", isRefused: true},
	{name: "rename the called module", variant: "rename the bank", isQuick: true},
	{name: "rename the module of the flow", applicationModule: "petition", edits: []sourceEdit{
		{"main.go", `"application"`, `"petition"`},
		{"modules/budget/methods.gen.go", `"application"`, `"petition"`},
		{"modules/application/methods.gen.go", `"application.`, `"petition.`},
		{grantsBankFile, `"application"`, `"petition"`},
		{grantsContractFile, `"application"`, `"petition"`},
		{grantsContractFile, `"application.`, `"petition.`},
		{grantsExtendedFile, `"application.`, `"petition.`},
		{grantsFlowFile, `"application.`, `"petition.`},
		{grantsServiceFile, `"application.`, `"petition.`},
		{grantsModuleFile, `modules.About(`, `modules.RenamedFrom("application"), modules.About(`},
	}},
	{name: "rename an inlet", inlet: "experts", unsafe: "inlet.referees", isRefused: true},
	{name: "rename an outlet", outlet: "ministry", unsafe: "outlet.partner", isRefused: true},
	{name: "introduce a context value", variant: "introduce a value", unsafe: "application:region", isRefused: true},
	{name: "rename a context value", variant: "rename a value", unsafe: "application:branch", isRefused: true},
}

// changeTimerKey gives the topic of the draft's timer a Key that returns an expression of the event e.
func changeTimerKey(expression string) sourceEdit {
	const topic = `draft_idle", Schema: 1, Key: `
	return sourceEdit{grantsContractFile, topic + "Event.Key", topic + "func(e Event) string { return " + expression + " }"}
}

var grantsKeyChanges = []grantsChange{
	{name: "change the key of a topic", unsafe: "application.draft_idle:key", edits: []sourceEdit{changeTimerKey(`"draft/" + e.Key()`)}},
	{name: "put a new field into the key of a topic", unsafe: "application.draft_idle:key", isRefused: true,
		edits: []sourceEdit{addEventTenant, fillEventTenant, changeTimerKey(`e.Tenant + "/" + e.Key()`)}},
	{name: "change the key of a flow with open runs", variant: "prefix the keys of runs", isQuick: true,
		unsafe: "application.award:key", isRefused: true},
	{name: "change the key of a flow with only an early signal", variant: "prefix the keys of runs", endsRunsFirst: true,
		unsafe: "application.award:key", isRefused: true},
	{name: "put a new field into the key of a flow", unsafe: "application.award:key", isRefused: true, edits: []sourceEdit{
		addEventTenant,
		fillEventTenant,
		addField(grantsFlowFile, "submission", jsonField("Tenant string", "tenant")),
		{grantsServiceFile, `submission{`, `submission{Tenant: "north", `},
		{grantsFlowFile, `runKeyPrefix +`, `s.Tenant + "/" +`},
		{grantsExtendedFile, `runKeyPrefix +`, `e.Tenant + "/" +`},
	}},
}

var grantsHandlerChanges = []grantsChange{
	{name: "remove a subscriber", variant: "remove a subscriber", unsafe: "application.changed:audit.events", isRefused: true},
	{name: "rename a subscriber", variant: "rename a subscriber"},
	{name: "turn On into Job", variant: "turn On into Job"},
	{name: "replace On with a Job that takes it", variant: "replace On with a Job that takes it"},
	{name: "replace On with an unrelated Job", variant: "replace On with an unrelated Job",
		unsafe: "application.changed:audit.events", isRefused: true},
	{name: "move a handler", variant: "move a handler"},
	{name: "move a handler silently", variant: "move a handler silently", unsafe: "application.changed:audit.events", isRefused: true},
	{name: "remove an idle handler while another module gains one", variant: "replace an idle handler",
		unsafe: "document.discarded:archive.events"},
}
