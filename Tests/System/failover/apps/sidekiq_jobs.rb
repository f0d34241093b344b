# The worker loads this file. As a program it is the producer, like journal.py.
require "sidekiq"

FOLDER = ENV.fetch("FAILOVER_FOLDER")
JOB_BYTES = Integer(ENV.fetch("FAILOVER_JOB_BYTES", "0"))
SENTINELS = ENV.fetch("FAILOVER_SENTINELS").split.map { |port| {host: "127.0.0.1", port: Integer(port)} }
OPTIONS = if SENTINELS.empty?
  {url: ENV.fetch("FAILOVER_URL")}
else
  {url: "redis://jobs/#{ENV.fetch("FAILOVER_DATABASE")}", sentinels: SENTINELS}
end

Sidekiq.configure_client { |config| config.redis = OPTIONS }
Sidekiq.configure_server { |config| config.redis = OPTIONS }
Redis.silence_deprecations = true
$stdout.sync = true

def note(event, number)
  File.write("#{FOLDER}/journal", "#{event} #{number}\n", mode: "a")
end

class Job
  include Sidekiq::Worker

  def perform(number)
    sleep 0.05 while File.exist?("#{FOLDER}/hold")
    note("ran", number.to_i)
  end
end

if $PROGRAM_NAME == __FILE__
  (0..).each do |number|
    break if File.exist?("#{FOLDER}/stop")
    begin
      Job.perform_async(JOB_BYTES.zero? ? number : "#{number} #{"j" * JOB_BYTES}")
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
