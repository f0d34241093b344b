# Sidekiq: plain jobs, scheduled ones, and retries. It has no results, so the job stores its own.
# The worker loads this file; as a program it is the client, which does what driver.py does.
require "sidekiq"

FOLDER = ENV.fetch("LIBRARY_FOLDER")
OPTIONS = {
  url: "redis://127.0.0.1:#{ENV.fetch("LIBRARY_PORT")}/#{ENV.fetch("LIBRARY_DATABASE")}", network_timeout: 30,
  reconnect_attempts: ENV.fetch("LIBRARY_KILLS") == "yes" ? 60 : 0, reconnect_delay: 0.25, reconnect_delay_max: 0.25
}

Sidekiq.configure_client { |config| config.redis = OPTIONS }
Sidekiq.configure_server do |config|
  config.redis = OPTIONS
  config.options[:poll_interval_average] = 0.5
end
Redis.silence_deprecations = true

def note(event, number)
  File.write("#{FOLDER}/journal", "#{event} #{number}\n", mode: "a")
end

class Square
  include Sidekiq::Worker
  # Sidekiq adds up to 9 seconds.
  sidekiq_retry_in { 1 }

  def perform(number)
    tried = "#{FOLDER}/tried-#{number}"
    if number % 20 == 2 && !File.exist?(tried)
      File.write(tried, "")
      raise "the first try fails"
    end
    note("ran", number)
    Sidekiq.redis { |redis| redis.set("result:#{number}", number * number) }
  end
end

if $PROGRAM_NAME == __FILE__
  accepted, waiting, event = [], [], "done"
  (0..).each do |number|
    waiting, event = accepted.dup, "kept" if event == "done" && File.exist?("#{FOLDER}/kills-are-over")
    number.odd? ? Square.perform_in(0.5, number) : Square.perform_async(number)
    note("accepted", number)
    accepted << number
    waiting << number
    waiting.zip(Sidekiq.redis { |redis| redis.mget(waiting.map { |job| "result:#{job}" }) }).each do |job, value|
      next unless value
      raise "job #{job} has the result #{value}" unless Integer(value) == job * job
      note(event, job)
      waiting.delete(job)
    end
    sleep 0.1
  rescue Redis::BaseConnectionError
    note("error", number)
  end
end
