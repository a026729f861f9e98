# shellcheck shell=bash
# The clients of `run`, and the processor time of the servers.

files=/artifacts/static/many/file

# The arguments of the script are a kind of request, and the range of numbers from which it takes its files.
write_script() {
    cat >load.lua <<'END'
local ffi = require("ffi")
ffi.cdef("void *SHA256(const char *, size_t, void *); void *MD5(const char *, size_t, void *);")
local function hex(hash, length, text)
  local bytes = ffi.new("char[32]")
  hash(text, #text, bytes)
  return (ffi.string(bytes, length):gsub(".", function(byte) return string.format("%02x", byte:byte()) end))
end
local function digest(text) return "sha256:" .. hex(ffi.C.SHA256, 32, text) end
local function name(number) return string.format("%07d", number) end
local function content(text) return text .. string.rep(".", 1024 - #text) end
local manifest = [[{"schemaVersion":2,"mediaType":"application/vnd.oci.image.manifest.v1+json",
"config":{"mediaType":"application/vnd.ciq.static.file.v1.config+json","digest":"%s","size":0},
"layers":[{"mediaType":"application/vnd.ciq.static.v1.file","digest":"%s","size":1024,
"annotations":{"org.opencontainers.image.title":"%s"}}]}]]

function init(arguments)
  local kind, first, count = arguments[1], tonumber(arguments[2]), tonumber(arguments[3])
  local sent, answered, run = 0, 0, os.time()
  math.randomseed(run)
  wrk.headers.Authorization = os.getenv("AUTHORIZATION")
  if kind == "same" then return end
  local kinds = {
    random = function() return wrk.format("GET", wrk.path .. name(first + math.random(count) - 1)) end,
    new = function() return wrk.format("GET", wrk.path .. run .. "-" .. sent) end,
    put = function() return wrk.format("PUT", wrk.path .. run .. "-" .. sent, nil, content(run .. "-" .. sent)) end,
    blobs = function(file) return wrk.format("POST", wrk.path .. digest(content(file)), nil, content(file)) end,
    manifests = function(file)
      wrk.headers["Content-Type"] = "application/vnd.oci.image.manifest.v1+json"
      local body = manifest:format(digest(""), digest(content(file)), file)
      return wrk.format("PUT", wrk.path .. hex(ffi.C.MD5, 16, file), nil, body)
    end,
  }
  function request()
    sent = sent + 1
    return kinds[kind](name(first + sent % count))
  end
  if kind == "blobs" or kind == "manifests" then
    -- Requests overtake each other, so some are sent twice.
    function response(status, _, body)
      if status ~= 201 then print(status, body) os.exit(1) end
      answered = answered + 1
      if answered > count + 1000 then os.exit(0) end
    end
  end
end
END
}

# fill NAME FIRST COUNT: pushes distinct files of 1 KiB through /v2.
fill() {
    local repository
    repository=$(url "$1")/v2/artifacts/static/many/files
    as_user -d '' "$repository/blobs/uploads/?digest=sha256:$(sha256 </dev/null)"
    wrk -t1 -c32 -d1h --timeout 1m -s load.lua "$repository/blobs/uploads/?digest=" -- blobs "$2" "$3" >&2
    wrk -t1 -c32 -d1h --timeout 1m -s load.lua "$repository/manifests/" -- manifests "$2" "$3" >&2
}

# The processor time so far of all servers called NAME or NAME-*, in microseconds.
micros() {
    local server pid
    for server in "${!pids[@]}"; do
        [ "${server%%-*}" = "$1" ] || continue
        for pid in $(family "${pids[$server]}"); do awk '{ print $14 + $15 + $16 + $17 }' "/proc/$pid/stat"; done
    done | jq -s "add * 1e6 / $(getconf CLK_TCK)"
}

# requests NAME SECONDS PATH KIND [COUNT]: prints processor time per request, and requests per second.
requests() {
    local before said
    before=$(micros "$1")
    said=$(wrk -t1 -c32 -d"$2s" --timeout 1m -s load.lua "$(url "$1")$3" -- "$4" 0 "${5:-1}")
    ! grep -q -E 'Non-2xx|Socket errors' <<<"$said" || fail "$1 $3: $said"
    jq -nc "$(awk '/requests in/ { print $1 }' <<<"$said") as \$n | {micros: (($(micros "$1") - $before) / \$n), rate: (\$n / $2)}"
}

# once NAME COMMAND...: prints the processor time of the servers meanwhile, and the seconds that passed.
once() {
    local before began=$EPOCHREALTIME
    before=$(micros "$1")
    "${@:2}" >/dev/null
    jq -nc "{micros: ($(micros "$1") - $before), seconds: ($EPOCHREALTIME - $began)}"
}

peak_mib() { awk '/^VmHWM/ { print int($2 / 1024) }' "/proc/${pids[$1]}/status"; }
