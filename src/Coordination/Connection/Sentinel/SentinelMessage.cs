using System.Net;

namespace AspireRedis.Coordination.Connection;

/// <summary>A message that a Sentinel has published. Immutable.</summary>
/// <remarks>
/// Most have the form <c>TYPE name ip port</c>. For a replica or a Sentinel, <c>@ SERVICE ip port</c> follows.
/// </remarks>
internal sealed class SentinelMessage(string channel, string text)
{
    private readonly string[] _words = text.Split(' ');

    /// <summary>Gets the name of the service that the message is about.</summary>
    public string Service
    {
        get
        {
            // A +switch-master message has the form "SERVICE old-ip old-port new-ip new-port".
            if (channel == "+switch-master")
            {
                return _words[0];
            }

            var separator = Array.IndexOf(_words, "@");
            var position = separator >= 0 ? separator + 1 : 1;
            return _words.ElementAtOrDefault(position) ?? "";
        }
    }

    public bool IsStepOfFailover => _words[0] == "master" || channel is "+switch-master" or "+promoted-slave" or "+selected-slave";

    /// <summary>Gets the replica whose promotion has begun; null for any other message.</summary>
    public EndPoint? Candidate => channel is "+selected-slave" or "+failover-state-wait-promotion" ? Node : null;

    /// <summary>Gets the Sentinel that has joined; null for any other message.</summary>
    public EndPoint? NewSentinel => channel == "+sentinel" ? Node : null;

    /// <summary>Gets a value indicating whether the primary, or the replicas that a write waits for, may have changed.</summary>
    public bool ChangesServers => channel switch
    {
        "+sdown" or "-sdown" => _words[0] is "slave" or "master",
        "+slave" or "+switch-master" or "+promoted-slave" or "+config-update-from" or "+failover-end" => true,

        // The Sentinels of a standby region monitor no primary until the region becomes active.
        "+monitor" => true,
        _ => false,
    };

    private EndPoint? Node => _words.Length > 3 ? NodeAddress.Parse(_words[2], _words[3]) : null;
}
