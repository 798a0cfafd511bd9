// What a node answers, for editors that check the scripts in static/. No browser loads this file.

type Query = Record<string, string | string[] | number | boolean | undefined>

// /pulse
type Module = {name: string, state: string, home?: boolean, nodes?: number, node?: string}
type Row = {id: string, nodes: number, state: string, since?: string, why?: string, modules: Module[]}
type Line = {kind: string, from?: string, to: string, place?: string, subscriber?: string, per_second: number, failed_per_second?: number,
  mean_ms?: number, waiting?: number, open?: number, parked?: number, failing?: number, oldest_seconds?: number}
type Dependency = {kind: string, from: string, to: string, subscriber?: string}
type StuckWork = {parked_events?: Record<string, number>, failing_events?: Record<string, number>, parked_runs?: number, failing_runs?: number,
  postponed_events?: Record<string, number>, failing_mails?: number, failed_schedules?: string[]}
type Outlet = {name: string, module: string, kind: string, to: string, topics: string[], since?: string, reason?: string, backlog?: number, max_backlog: number}
type Inlet = {name: string, module: string, kind: string, from: string, topics: string[], state: string, reason?: string, stored: number, repeated: number,
  parked: number, ignored: number}
type Brokers = {outlets?: Outlet[], inlets?: Inlet[]}
type Incident = {at: string, text: string, nodes: string[], failure?: boolean}
type Picture = Brokers & {incidents?: Incident[], asked: string, version: string, modules: string[], rows: Row[], lines: Line[], moves?: string[], troubles?: {text: string, since?: string, command?: string}[],
  dependencies?: Dependency[], stuck_work?: Record<string, StuckWork>}

// /requests
type Call = {method: string, caller?: string, place: string, start_ns: number, took_ns: number, code: string}
type Kept = {time: string, kind: string, method: string, route: string, path: string, status: number, code?: string, why?: string, took_ns: number,
  waited_ns?: number, read_ns?: number, trace_id: string, request_id: string, subject?: string, tenant?: string, calls?: Call[], more_calls?: number}

// /meter
type Count = {median: number, most: number}
type Branch = {level: number, caller: string, method: string, times: number, start_ns: number, took_ns: number, code: string, parallel?: boolean, remote?: boolean,
  crosses?: boolean, site?: string}
type Metered = {route: string, requests: number, failing?: boolean, calls: Count, in_a_row: Count, needs: {module: string, when: string}[], unseen?: string[],
  took_ns: number, forecast_ns: number, tree?: Branch[]}
type Finding = {text: string, advice: string}
type Meter = {placement: string[][], rtt_ns: number, crossing_ns: number, gateways: string[], missing?: {node: string, why: string}[], routes: Metered[],
  loops: Finding[], cycles: Finding[]}

// /events/cluster
type Entry = {id: string, node: string, topic: string, key: string, time: string, trace?: string, cause?: string, subscriber?: string, state: string,
  tenant?: string, replay?: string, attempts: number, due?: string, reason?: string}
type Backlog = {node: string, module: string, subscriber: string, open: number, oldest?: string, parked: number, failing?: number,
  postponed?: number, postpone_reason?: string, retry_reason?: string}

// /catalogue
type Instance = {id: string, kind: string, node: string, version: string, address?: string, state: string, health: {status: string, reason?: string, since: string}, tags?: string[], ttl_seconds?: number, since: string}

// /cluster
type Member = {node: string, address: string, state: string, fault?: string, status?: any}
