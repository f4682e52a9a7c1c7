local function write(blobs, event) blobs[event.data.blob] = event.data.content end
local function purge(blobs, event) blobs[event.data.blob] = nil end

bus:invariant("uploads_have_their_blob", {
  on = {
    BlobWritten = write,
    BlobPurged = purge,
    UploadAccepted = function(blobs, event)
      local held = blobs[event.data.blob]
      assert(held == event.data.content, ("upload %d points to %s, which holds %s"):format(event.data.upload, event.data.blob, held))
    end,
  },
})

bus:invariant("kept_for_a_day", {
  on = {
    UploadAccepted = function(uploaded, event) uploaded[event.data.blob] = event.timestamp end,
    BlobPurged = function(uploaded, event)
      local age = event.timestamp - (uploaded[event.data.blob] or 0)
      assert(age >= 23 * 3600000, ("%s is purged %d ms after an upload"):format(event.data.blob, age))
    end,
  },
})

bus:invariant("blobs_are_purged_once", {
  on = {
    BlobWritten = write,
    BlobPurged = function(blobs, event)
      assert(blobs[event.data.blob], event.data.blob .. " is purged twice")
      purge(blobs, event)
    end,
  },
  at_rest = function(blobs)
    local left = next(blobs)
    assert(not left, ("%s is never purged"):format(left))
  end,
})

bus:invariant("content_stored_once", {
  on = {
    BlobPurged = function(blobs, event) blobs[event.data.blob] = true end, -- The name stays taken.
    BlobWritten = function(blobs, event)
      assert(not blobs[event.data.blob], event.data.blob .. " is used twice")
      for blob, content in pairs(blobs) do
        assert(content ~= event.data.content, blob .. " and " .. event.data.blob .. " have the same content")
      end
      write(blobs, event)
    end,
  },
})
