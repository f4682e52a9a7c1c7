-- A user queues a video, and looks at the job.
visits("queue", function(visit, id)
  local job = "/jobs/" .. id
  visit.post(job, { video = id .. ".mov" })
  visit.refused(job, { video = id .. ".mov" }) -- already queued
  visit.get(job)
end)
