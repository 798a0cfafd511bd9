package admin

import "holon/modules/storage/schedule"

// ScheduleList is the answer of /schedules.
type ScheduleList struct {
	Items []schedule.State `json:"items"`
}

// RunScheduleRequest has a schedule run now.
type RunScheduleRequest struct {
	Name string `json:"name"`
}
