# The worker loads this file. As a program it is the producer or, with that argument, the auditor, like journal.py.
require "set"
require "sidekiq"
require "sidekiq/api"

FOLDER = ENV.fetch("FAILOVER_FOLDER")
JOB_BYTES = Integer(ENV.fetch("FAILOVER_JOB_BYTES", "0"))
PREFIX = ENV["FAILOVER_PREFIX"]
QUEUE = ENV["FAILOVER_QUEUE"]
DELAY = Integer(ENV.fetch("FAILOVER_DELAY", "0"))
FAILS = !ENV.fetch("FAILOVER_FAILS", "").empty?
SENTINELS = ENV.fetch("FAILOVER_SENTINELS").split.map { |port| {host: "127.0.0.1", port: Integer(port)} }
OPTIONS = if SENTINELS.empty?
  {url: ENV.fetch("FAILOVER_URL")}
else
  {url: "redis://jobs/#{ENV.fetch("FAILOVER_DATABASE")}", sentinels: SENTINELS}
end
OPTIONS[:namespace] = PREFIX if PREFIX

Sidekiq.configure_client { |config| config.redis = OPTIONS }
Sidekiq.configure_server { |config| config.redis = OPTIONS }
Sidekiq.options[:queues] = [QUEUE] if QUEUE
# By default, the scheduler first polls after 10 to 15 s, and the dead set drops all but 10,000 jobs.
Sidekiq.options.update(poll_interval_average: 1, dead_max_jobs: 1 << 30) if FAILS || DELAY > 0
Redis.silence_deprecations = true
$stdout.sync = true

def note(event, number)
  File.write("#{FOLDER}/journal", "#{event} #{number}\n", mode: "a")
end

class Job
  include Sidekiq::Worker
  sidekiq_options queue: QUEUE if QUEUE
  if FAILS
    sidekiq_options retry: 1
    sidekiq_retry_in { 1 }
  end

  def perform(number)
    sleep 0.05 while File.exist?("#{FOLDER}/hold")
    note("ran", number.to_i)
    raise "job #{number.to_i} failed" if FAILS
  end
end

if $PROGRAM_NAME == __FILE__ && ARGV == ["auditor"]
  seen = Set.new
  loop do
    Sidekiq::DeadSet.new.map { |job| job.args.first.to_i }.each { |number| note("dead", number) if seen.add?(number) }
    sleep 1
  end
elsif $PROGRAM_NAME == __FILE__
  requests = File.open("#{FOLDER}/requests") if File.exist?("#{FOLDER}/requests")
  (Integer(ENV.fetch("FAILOVER_FIRST_JOB", "0"))..).each do |number|
    break if File.exist?("#{FOLDER}/stop") || (requests && !requests.read(1))
    begin
      payload = JOB_BYTES.zero? ? number : "#{number} #{"j" * JOB_BYTES}"
      DELAY.zero? ? Job.perform_async(payload) : Job.perform_in(DELAY, payload)
      note("accepted", number)
    rescue => error
      warn error.full_message
      if error.full_message.match?(/\bOOM /)
        note("refused", number)
        sleep 0.05
      end
      note("raised", number)
    end
    sleep Float(ENV.fetch("FAILOVER_INTERVAL"))
  end
end
