# Calls Sidekiq's API and prints the sizes of its queue and sets as JSON.
# usage: sidekiq_calls.rb PORT OPERATION [ARGUMENT...]
require "sidekiq"
require "sidekiq/api"
require "sidekiq/scheduled"

port, operation, *arguments = ARGV
Sidekiq.redis = {url: "redis://127.0.0.1:#{port}/0", timeout: 300, reconnect_attempts: 0}
Redis.silence_deprecations = true
sets = -> { {"queue" => Sidekiq::Queue.new, "schedule" => Sidekiq::ScheduledSet.new, "retry" => Sidekiq::RetrySet.new, "dead" => Sidekiq::DeadSet.new} }
found = {}

case operation
when "push_bulk" then Sidekiq::Client.push_bulk("class" => "Import", "args" => Array.new(arguments[0].to_i) { |number| [number] })
when "clear" then sets.call.each_value(&:clear)
when "scan" then found["matches"] = Sidekiq::RetrySet.new.scan("Import").map(&:jid).uniq.size
when "retry_all" then Sidekiq::RetrySet.new.retry_all
when "kill_all" then Sidekiq::RetrySet.new.kill_all
when "enqueue_due" then Sidekiq::Scheduled::Enq.new.enqueue_jobs
else abort "unknown operation: #{operation}"
end
puts JSON.generate(sets.call.transform_values(&:size).reject { |_, size| size.zero? }.merge(found))
