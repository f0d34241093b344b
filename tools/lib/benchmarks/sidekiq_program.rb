# Sidekiq's counterpart of queue_programs.py. The worker loads this file; as a program it is the producer.
require "sidekiq"

Redis.silence_deprecations = true

class Job
  include Sidekiq::Worker
  sidekiq_options queue: ENV.fetch("QUEUE")

  def perform(is_last)
    $executed_count = ($executed_count || 0) + 1
    return unless is_last
    $stdout.syswrite("executed #{$executed_count}\n")
    $executed_count = 0
  end
end

Sidekiq.logger.level = Logger::WARN

if $PROGRAM_NAME == __FILE__
  $stdin.each_line { |line| Integer(line).downto(1) { |remaining| Job.perform_async(remaining == 1) } }
end
